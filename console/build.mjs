// Builds the bundle that Chronik embeds. With --check it changes nothing and fails if the committed bundle differs.
import { build } from "esbuild";
import { mkdir, readFile, readdir, rm, writeFile } from "node:fs/promises";
import { gzipSync } from "node:zlib";

const root = new URL(".", import.meta.url);
const dist = new URL("../internal/server/console/dist/", root);
const maxCompressed = 200_000;

async function bundle() {
  const result = await build({
    absWorkingDir: root.pathname,
    entryPoints: { console: "src/main.tsx" },
    outdir: "out",
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2022",
    jsx: "automatic",
    jsxImportSource: "preact",
    loader: { ".woff2": "file" },
    assetNames: "[name]",
    legalComments: "none",
    write: false,
  });
  const files = new Map(result.outputFiles.map((f) => [f.path.split("/").pop(), Buffer.from(f.contents)]));
  files.set("index.html", await readFile(new URL("src/index.html", root)));
  files.set("icon.svg", await readFile(new URL("src/icon.svg", root)));
  files.set("licenses.txt", await licenses());
  return files;
}

async function licenses() {
  const { dependencies } = JSON.parse(await readFile(new URL("package.json", root), "utf8"));
  const texts = Object.entries(dependencies).map(async ([name, version]) => {
    const text = await readFile(new URL(`node_modules/${name}/LICENSE`, root), "utf8");
    return `${name} ${version}\n\n${text.trim()}\n`;
  });
  return Buffer.from((await Promise.all(texts)).join("\n"));
}

async function differences(files) {
  const committed = await readdir(dist).catch(() => []);
  const names = new Set([...committed, ...files.keys()]);
  const different = [];
  for (const name of names) {
    const was = await readFile(new URL(name, dist)).catch(() => null);
    const is = files.get(name);
    if (!was || !is || !was.equals(is)) different.push(name);
  }
  return different;
}

const files = await bundle();
const compressed = [...files.values()].reduce((sum, content) => sum + gzipSync(content).length, 0);
if (compressed > maxCompressed) {
  console.error(`the bundle has ${compressed} compressed bytes, at most ${maxCompressed} are allowed`);
  process.exit(1);
}
if (process.argv.includes("--check")) {
  const different = await differences(files);
  if (different.length > 0) {
    console.error(`internal/server/console/dist differs from a new build in ${different.join(", ")}: run 'npm run build' in console/ and commit it`);
    process.exit(1);
  }
} else {
  await rm(dist, { recursive: true, force: true });
  await mkdir(dist, { recursive: true });
  for (const [name, content] of files) await writeFile(new URL(name, dist), content);
}
console.log(`${files.size} files, ${compressed} bytes compressed`);
