#!/bin/sh
# The package's command. The binary replaces this process, so it gets all signals.
# CHRONIK_TEST_BINARY is ignored, because it may name this command.
find='require(path.join(fs.realpathSync(process.argv[1]), "../lib/process.js")).findProgram()'
program=$(CHRONIK_TEST_BINARY='' node -p "$find" "$0") && exec "$program" "$@"
