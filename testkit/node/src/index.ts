/// <reference lib="esnext.disposable" preserve="true" />

// Starts a Kafka-compatible cluster for tests, and makes it fail on request.
//
//   const chronik = await startChronik();
//   // connect a client to chronik.brokers
//   await chronik.kill({ topic: "orders" });
//   await chronik.stop();

import { randomUUID } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { ChronikError } from "./error.js";
import { findProgram, Process } from "./process.js";

export { ChronikError };

// Chronik's own limits are shorter, so this one ends only the wait for a process that hangs.
const ANSWER_MS = 300_000;
// The lowest api_version of "chronik dev" that has all that this package uses.
const API_VERSION = 1;
const WARNING = "chronik: warning: ";

export interface Options {
  /** The number of nodes. The default is 3. */
  nodes?: number;
  /** Files with topics, schemas and sample records. */
  apply?: string | readonly string[];
  /** Settings of the nodes. */
  settings?: Readonly<Record<string, string | number | boolean>>;
  /** Turns on TLS, authentication and ACLs. */
  secure?: boolean;
  /** The binary. The default is the file in CHRONIK_TEST_BINARY, or else the one in this package. */
  program?: string;
}

/** The addresses of one node. They stay the same when the node starts again. */
export interface Node {
  readonly id: number;
  readonly kafka: string;
  readonly admin: string;
  readonly registry: string;
}

/** The node of a fault: its id, the leader of a partition (by default of partition 0), or a group's coordinator. */
export type Target = number | { topic: string; partition?: number; group?: never } | { group: string; topic?: never };

/** The line that "chronik dev --json" prints. */
type Addresses = Pick<Cluster, "bootstrap" | "registry" | "admin" | "control" | "dir" | "nodes" | "env"> & {
  api_version?: number;
  client_file?: string;
};

type Parameters = Record<string, string | number | boolean | undefined>;

interface Answer {
  node: number;
  ready?: boolean;
  warnings?: string[];
  error?: string;
  hint?: string;
}

/** Starts a cluster on free ports, and waits until it is ready. */
export async function startChronik(options: Options = {}): Promise<Cluster> {
  check("startChronik", options, "nodes", "apply", "settings", "secure", "program");
  const { nodes = 3, apply = [], settings = {}, secure = false, program = findProgram() } = options;
  if (!isRecord(settings)) throw new ChronikError(`settings: want an object, such as { "topic.auto_create": false }`);
  const flags = ["dev", "--base-port=0", "--json", `--nodes=${nodes}`, `--secure=${secure}`];
  for (const file of [apply].flat()) flags.push(`--apply=${file}`);
  for (const [key, value] of Object.entries(settings)) flags.push(`--set=${key}=${value}`);

  const child = new Process(program, flags);
  const ready = (await child.ready()) as Addresses;
  if ((ready.api_version ?? 0) < API_VERSION) {
    await child.stop().catch(() => {}); // the version matters more
    throw new ChronikError(
      `the chronik binary is too old for this package: replace ${program} with that of the package's release`,
    );
  }
  return new Cluster(child, ready);
}

/**
 * A running cluster. stop(), or the end of this process, removes it with its data.
 *
 * A fault returns the id of its node when it is in effect. ChronikError says why it is not.
 */
export class Cluster {
  /** The value for a client's setting bootstrap.servers. */
  readonly bootstrap: string;
  /** The same addresses as a list. */
  readonly brokers: string[];
  /** The URL of the schema registry on node 1. */
  readonly registry: string;
  /** The URL of the admin API and the web console. */
  readonly admin: string;
  /** The URL that takes requests for faults. */
  readonly control: string;
  /** The directory with the data and the logs of the nodes. */
  readonly dir: string;
  /** In a secure cluster, the client properties file with the administrator's credentials. */
  readonly clientFile: string | undefined;
  readonly nodes: readonly Node[];
  /** The environment variables that "chronik dev run" gives to its command. */
  readonly env: Readonly<Record<string, string>>;
  readonly #process: Process;
  readonly #ready: Addresses;
  readonly #test: string | undefined;

  /** @internal */
  constructor(child: Process, ready: Addresses, test?: string) {
    this.#process = child;
    this.#ready = ready;
    this.#test = test;
    this.bootstrap = ready.bootstrap;
    this.brokers = ready.bootstrap.split(",");
    this.registry = ready.registry;
    this.admin = ready.admin;
    this.control = ready.control;
    this.dir = ready.dir;
    this.clientFile = ready.client_file;
    this.nodes = ready.nodes.map(({ id, kafka, admin, registry }) => ({ id, kafka, admin, registry }));
    this.env = ready.env;
  }

  /**
   * Returns this cluster for one of several concurrent tests, which must call reset() on it. There, heal(), reset() and
   * assertFired() leave out the faults of the other tests.
   */
  forTest(): Cluster {
    return new Cluster(this.#process, this.#ready, randomUUID());
  }

  /** Stops the nodes, removes their data, and prints the warnings. A second call does nothing. */
  async stop(): Promise<void> {
    const first = !this.#process.stopped;
    await this.#process.stop();
    if (first) this.warnings().forEach(printWarning);
  }

  /** Stops the cluster. For the result of forTest(), it only undoes the faults. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.#test === undefined ? this.stop() : this.reset();
  }

  /** Returns the last messages of "chronik dev" and of each node. */
  logs(lines = 10): string {
    const texts = new Map([["chronik dev", this.#process.messages]]);
    for (const { id } of this.nodes) {
      const file = join(this.dir, `node-${id}.log`);
      if (existsSync(file)) texts.set(`node-${id}.log`, readFileSync(file, "utf8"));
    }
    const end = (text: string) => text.split("\n").filter(Boolean).slice(-lines);
    return [...texts].flatMap(([name, text]) => end(text).map((line) => `${name}: ${line}`)).join("\n");
  }

  /** Returns the warnings so far, such as one about an ignored environment variable, or a node that has exited. */
  warnings(): string[] {
    return this.#process.messages.split("\n").filter((line) => line.startsWith(WARNING));
  }

  /** Kills a node with SIGKILL. */
  async kill(target: Target): Promise<number> {
    return this.#fault("kill", target);
  }

  /**
   * Starts a node again, and waits until it is ready. If it runs, it is killed first.
   *
   * A node is ready only together with a majority, so start the first of several dead nodes with waitMs 0.
   */
  async restart(target: Target, options: { waitMs?: number } = {}): Promise<number> {
    const { waitMs = 60_000 } = check("restart", options, "waitMs");
    const { node, ready } = await this.#post("restart", { ...selecting("restart", target), wait: `${waitMs}ms` });
    if (waitMs > 0 && !ready) {
      throw new ChronikError(`restart: node ${node} has started, but is not ready after ${waitMs} ms`);
    }
    return node;
  }

  /** Removes the data of a node that was killed. */
  async wipe(node: number): Promise<number> {
    return this.#fault("wipe", node);
  }

  /** Pauses a node. Its connections stay open, but it does not answer. */
  async freeze(target: Target): Promise<number> {
    return this.#fault("freeze", target);
  }

  /** Separates a node from the other nodes, and on request also from its clients. */
  async cutOff(target: Target, options: { clients?: boolean } = {}): Promise<number> {
    return this.#fault("cut-off", target, check("cutOff", options, "clients"));
  }

  /** Delays all that clients and other nodes send to a node. */
  async slowDown(target: Target, options: { delayMs?: number } = {}): Promise<number> {
    const { delayMs = 200 } = check("slowDown", options, "delayMs");
    return this.#fault("slow-down", target, { delay: `${delayMs}ms` });
  }

  /** Lets another node lead a partition, and returns its id. */
  async moveLeader(topic: string, options: { partition?: number; to?: number } = {}): Promise<number> {
    const { partition, to } = check("moveLeader", options, "partition", "to");
    return this.#fault("move-leader", { topic, partition }, { to });
  }

  /** Lets another node coordinate a group, and returns its id. */
  async moveCoordinator(group: string, options: { to?: number } = {}): Promise<number> {
    return this.#fault("move-coordinator", { group }, check("moveCoordinator", options, "to"));
  }

  /**
   * Lets the next request of a kind fail, or the next count of them, on whichever node, without any effect. request and
   * error are Kafka's names, such as "Produce" and "NOT_ENOUGH_REPLICAS".
   */
  async failNext(request: string, error: string, options: { count?: number } = {}): Promise<void> {
    await this.#post("fail-next", { request, error, ...check("failNext", options, "count") });
  }

  /** Throws unless each error of failNext has fired, or does so within waitMs. */
  async assertFired(options: { waitMs?: number } = {}): Promise<void> {
    const { waitMs = 10_000 } = check("assertFired", options, "waitMs");
    await this.#post("assert-fired", { wait: `${waitMs}ms` });
  }

  /** Undoes freeze, cutOff and slowDown of a node. Without one it heals all, and also undoes failNext. */
  async heal(node?: number): Promise<void> {
    await this.#post("heal", { node });
  }

  /**
   * Heals all nodes, starts those that do not run, and waits until they are ready. Topics and records stay. It
   * prints a warning for each injected error that has not fired.
   */
  async reset(): Promise<void> {
    const { warnings = [] } = await this.#post("reset", { quiet: true });
    for (const text of warnings) printWarning(WARNING + text);
  }

  async #fault(action: string, target: Target, more: Parameters = {}): Promise<number> {
    return (await this.#post(action, { ...selecting(action, target), ...more })).node;
  }

  async #post(action: string, parameters: Parameters): Promise<Answer> {
    if (this.#process.stopped) throw new ChronikError(`${action}: the cluster is stopped`);
    const url = new URL(`${this.control}/${action}`);
    if (this.#test !== undefined) url.searchParams.set("test", this.#test);
    for (const [name, value] of Object.entries(parameters)) {
      if (typeof value === "object") throw new ChronikError(`${action}: ${name} is an object: want a string or a number`);
      if (value !== undefined) url.searchParams.set(name, String(value));
    }

    let answer: Answer;
    try {
      // fetch and the default agent may lead to a proxy, or to a mock of the test.
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        const options = { method: "POST", agent: false, signal: AbortSignal.timeout(ANSWER_MS) };
        request(url, options, resolve).on("error", reject).end();
      });
      answer = (await json(response)) as Answer;
    } catch (cause) {
      throw new ChronikError(`${action}: no response from chronik dev: ${cause}`, { cause });
    }
    if (answer.error) throw new ChronikError(`${action}: ${answer.error}\n${answer.hint ?? ""}`.trim());
    return answer;
  }
}

/** Some test suites fail for any use of console.warn. */
function printWarning(line: string): void {
  process.stderr.write(`${line}\n`);
}

function selecting(action: string, target: Target): Parameters {
  if (typeof target !== "object") return { node: target };
  return check<Parameters>(`the target of ${action}`, target, "topic", "partition", "group");
}

function isRecord(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Returns the options. Without types, a misspelled one would silently cause another fault than the test means. */
function check<T extends object>(caller: string, options: T, ...names: (keyof T & string)[]): T {
  const want = `want an object with ${names.join(", ")}`;
  if (!isRecord(options)) throw new ChronikError(`${caller}: the options are ${JSON.stringify(options)}: ${want}`);
  const unknown = Object.keys(options).find((name) => !names.some((known) => known === name));
  if (unknown !== undefined) throw new ChronikError(`${caller}: there is no option ${unknown}: ${want}`);
  return options;
}
