// Tests the installed package. examples/testing.sh checks the types here, and runs this with chronik on the PATH.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import test from "node:test";
import { setTimeout } from "node:timers/promises";
import { ChronikError, startChronik } from "chronik";

test("each fault reaches its node", async (t) => {
  writeFileSync("topics.yaml", "topics: {orders: {}}");
  const settings = { "topic.default_partitions": 2, "cluster.balance_leaders": false };
  const cluster = await startChronik({ apply: "topics.yaml", settings });
  t.after(() => cluster.stop());
  const chronik = (/** @type {string} */ line) =>
    execFileSync("chronik", line.split(" "), { env: { ...process.env, ...cluster.env }, encoding: "utf8" });
  /** @type {(got: number, want: number, state: string) => void} */
  const wantNode = (got, want, state) => {
    assert.deepEqual([got, chronik("dev ps").split("\n")[want]?.split(/ +/)[2]], [want, state]);
  };
  assert.equal(cluster.brokers.length, 3);
  assert.equal(cluster.registry, cluster.env.SCHEMA_REGISTRY_URL);

  chronik("group reset billing --topic orders --to earliest --create --yes");
  let next = await cluster.moveCoordinator("billing");
  wantNode(await cluster.moveCoordinator("billing", { to: next }), next, "ready");
  wantNode(await cluster.slowDown({ group: "billing" }, { delayMs: 7 }), next, "slow+7ms");
  await cluster.heal(next);
  next = ((await cluster.moveLeader("orders")) % 3) + 1;
  wantNode(await cluster.moveLeader("orders", { partition: 1, to: next }), next, "ready");
  wantNode(await cluster.kill({ topic: "orders", partition: 1 }), next, "dead");
  wantNode(await cluster.restart(await cluster.wipe(next)), next, "ready");
  wantNode(await cluster.cutOff(next), next, "cut-off");
  wantNode(await cluster.cutOff(next, { clients: true }), next, "cut-off+clients");
  await cluster.heal();
  wantNode(await cluster.freeze(next), next, "frozen");
  await cluster.failNext("Produce", "INVALID_RECORD", { count: 2 });
  assert.equal(JSON.parse(chronik("dev fail-next --request Produce --error INVALID_RECORD --json")).waiting, 3);
  await cluster.reset();
  wantNode(next, next, "ready");
  assert.match(cluster.logs(1), /\nnode-3.log: /);
});

test("errors have the text of Chronik", async (t) => {
  process.env.CHRONIK_TOPIC_AUTOCREATE = "false";
  t.after(() => delete process.env.CHRONIK_TOPIC_AUTOCREATE);
  const cluster = await startChronik({ nodes: 2, secure: true });
  assert.ok(cluster.clientFile?.startsWith(cluster.dir));
  await assert.rejects(cluster.failNext("Produse", "INVALID_RECORD"), /did you mean Produce/);
  // @ts-expect-error: a target is only one of these
  await assert.rejects(cluster.kill({ topic: "a", group: "b" }), ChronikError);
  const untyped = /** @type {any} */ (cluster);
  await assert.rejects(untyped.failNext("Produce", "INVALID_RECORD", 3), /the options are 3: want an object with count/);
  await assert.rejects(untyped.slowDown(1, { delay: 1000 }), /no option delay: want an object with delayMs/);
  await assert.rejects(untyped.cutOff({ topic: "a", clients: true }), /target of cut-off: there is no option clients/);
  await assert.rejects(untyped.moveLeader({ topic: "a" }), /topic is an object/);
  await cluster.kill(1);
  await assert.rejects(cluster.restart(2, { waitMs: 1 }), /is not ready/);

  await cluster[Symbol.asyncDispose]();
  assert.ok(!existsSync(cluster.dir));
  assert.match(cluster.warnings().join(), /CHRONIK_TOPIC_AUTOCREATE/);
  await cluster.stop();
  await assert.rejects(cluster.reset(), /the cluster is stopped/);
});

test("a failed start names the cause", async (t) => {
  await assert.rejects(startChronik({ settings: { "no.such.setting": 1 } }), /has not started.*no.such.setting/s);
  // @ts-expect-error: a misspelled option
  await assert.rejects(startChronik({ node: 1 }), /no option node/);
  // @ts-expect-error: the form of a configuration file
  await assert.rejects(startChronik({ settings: ["a=b"] }), /settings: want an object/);
  process.env.CHRONIK_TEST_BINARY = "./from-the-environment";
  t.after(() => delete process.env.CHRONIK_TEST_BINARY);
  await assert.rejects(startChronik(), /cannot run .\/from-the-environment/);
  await assert.rejects(startChronik({ program: "./from-the-option" }), /cannot run .\/from-the-option/);
});

test("an old binary is refused", async () => {
  writeFileSync("old", "#!/bin/sh\necho {}\nexec sleep 60\n", { mode: 0o700 });
  await assert.rejects(startChronik({ program: "./old" }), /too old.*\.\/old/);
});

test("unused errors are reported once", async (t) => {
  const write = t.mock.method(process.stderr, "write", () => true);
  const cluster = await startChronik({ nodes: 1 });
  await cluster.failNext("EndTxn", "PRODUCER_FENCED");
  await assert.rejects(cluster.assertFired({ waitMs: 0 }), /PRODUCER_FENCED/);
  await cluster.reset();
  await cluster.assertFired();
  await cluster.failNext("Produce", "INVALID_RECORD");
  await cluster.stop();
  await cluster.stop();
  const printed = write.mock.calls.map((call) => call.arguments[0]).join("");
  assert.match(printed, /^.*PRODUCER_FENCED.*\n.*INVALID_RECORD.*\n$/);
});

test("concurrent tests keep their faults", async (t) => {
  const cluster = await startChronik({ nodes: 1 });
  t.after(() => cluster.stop());
  const ps = ["dev", "ps", "--json", "--data-dir", cluster.dir];
  const alive = () => JSON.parse(execFileSync("chronik", ps, { encoding: "utf8" }))[0].alive;
  const first = cluster.forTest();
  await first.kill(1);
  await cluster.forTest().reset();
  assert.equal(alive(), false);
  await first[Symbol.asyncDispose]();
  assert.equal(alive(), true);
});

for (const killed of [true, false]) {
  test(`nothing is left of a CommonJS test that ${killed ? "is killed" : "forgets stop()"}`, async (t) => {
    const script = `require("chronik").startChronik({ nodes: 1 }).then((c) => console.log(c.dir)); process.stdin.resume()`;
    const child = spawn(process.execPath, ["-e", script], { stdio: ["pipe", "pipe", "inherit"] });
    t.after(() => child.kill());
    const dir = `${await once(child.stdout, "data")}`.trim();
    assert.ok(existsSync(dir));
    if (killed) child.kill("SIGKILL");
    else child.stdin.end();
    for (const deadline = Date.now() + 60_000; existsSync(dir); await setTimeout(20)) {
      assert.ok(Date.now() < deadline, `${dir} is left`);
    }
  });
}
