// A CommonJS user sees the types of the installed package. This is only compiled.

import chronik = require("chronik");

export async function killLeader(options: chronik.Options): Promise<number> {
  await using cluster = await chronik.startChronik(options);
  // @ts-expect-error: a partition needs a topic
  await cluster.kill({ partition: 1 });
  return await cluster.kill({ topic: "orders" });
}
