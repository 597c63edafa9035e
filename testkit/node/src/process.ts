// Finds the binary, and runs "chronik dev" as a child process.

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { ChronikError } from "./error.js";

const STOP_MS = 60_000;
const MAX_MESSAGES = 1 << 20;

/** Returns the binary that the environment names, or else that of this package. */
export function findProgram(): string {
  if (process.env.CHRONIK_TEST_BINARY) return process.env.CHRONIK_TEST_BINARY;
  const platform = `${process.platform}-${process.arch === "x64" ? "amd64" : process.arch}`;
  const program = join(__dirname, "..", "bin", platform, "chronik");
  if (existsSync(program)) return program;
  throw new ChronikError(
    `this package has no chronik binary for ${platform}: install that of a full release, or name a binary in ` +
      "CHRONIK_TEST_BINARY. On Windows, use WSL.",
  );
}

/** One run of "chronik dev". It ends by itself, and removes its data, when this process ends. */
export class Process {
  stopped = false;
  /** The end of what the process has written to stderr. */
  messages = "";
  readonly #child: ChildProcess;
  /** Gives the exit code or the signal, when all output has been read. */
  readonly #ended: Promise<number | string | null>;

  constructor(program: string, flags: readonly string[]) {
    this.#child = spawn(program, flags, { stdio: ["ignore", "pipe", "pipe"] });
    this.#child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.messages = (this.messages + text).slice(-MAX_MESSAGES);
    });
    this.#child.on("error", (error) => (this.messages += `cannot run ${program}: ${error.message}`));
    this.#ended = new Promise((resolve) => this.#child.on("close", (code, signal) => resolve(code ?? signal)));
  }

  /** Returns the line of JSON with the addresses. If there is none, the process is stopped. */
  async ready(): Promise<unknown> {
    let line = "";
    await new Promise((resolve) => {
      this.#child.stdout?.setEncoding("utf8").on("data", (text: string) => (line += text).includes("\n") && resolve(0));
      void this.#ended.then(resolve);
    });
    try {
      const addresses: unknown = JSON.parse(line);
      this.#keepNodeRunning(false); // a test that forgets stop() must still end
      return addresses;
    } catch {
      await this.#end();
      throw new ChronikError(`the cluster has not started:\n${line}${this.messages.trim()}`);
    }
  }

  /** Waits until the nodes and their data are gone. Only the first call reports a failure. */
  async stop(): Promise<void> {
    const first = !this.stopped;
    const code = await this.#end();
    if (first && code !== 0) throw new ChronikError(`chronik dev has ended with ${code}:\n${this.messages.trim()}`);
  }

  async #end(): Promise<number | string | null> {
    this.stopped = true;
    this.#keepNodeRunning(true);
    this.#child.kill("SIGTERM");
    const late = setTimeout(() => this.#child.kill("SIGKILL"), STOP_MS);
    return this.#ended.finally(() => clearTimeout(late));
  }

  #keepNodeRunning(keep: boolean): void {
    for (const handle of [this.#child, this.#child.stdout as Socket | null, this.#child.stderr as Socket | null]) {
      handle?.[keep ? "ref" : "unref"]();
    }
  }
}
