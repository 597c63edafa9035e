import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

// Starts a cluster for tests. stop() removes it.
export async function startChronik() {
  const child = spawn("chronik", ["dev", "--base-port", "0", "--json"], { stdio: ["ignore", "pipe", "inherit"] });
  await once(child, "spawn");
  const ended = once(child, "exit");
  for await (const line of createInterface(child.stdout)) {
    const cluster = JSON.parse(line);
    // Returns when a fault such as "kill?node=2" is in effect.
    cluster.fault = async (fault) => {
      const response = await fetch(`${cluster.control}/${fault}`, { method: "POST" });
      if (!response.ok) throw new Error(await response.text());
    };
    cluster.stop = () => child.kill() && ended;
    return cluster;
  }
  throw new Error("Chronik has not started: see its message above");
}
