// Writes src/schemas.d.ts and src/settings.ts from the OpenAPI document and the manual, and builds dist/.
// scripts/dashboard.sh runs it.
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";
import { declarations } from "./schemas.mjs";
import { settings } from "./settings.mjs";

/** Bytes of script and styles together, with gzip, as they are served. */
const SIZE_LIMIT = 200_000;

/** @type {(path: string) => string} */
const read = (path) => readFileSync(path, "utf8");

const openapiPath = process.argv[2] ?? "../../../docs/openapi.json";
const openapi = JSON.parse(read(openapiPath));
const described = settings(openapi.components.schemas, read(join(dirname(openapiPath), "reference/settings.md")));
writeFileSync("src/schemas.d.ts", declarations(openapi));
writeFileSync(
  "src/settings.ts",
  `export const SETTINGS: Record<string, [meaning: string, initial: string, range: string]> = ${JSON.stringify(described)};\n`,
);

mkdirSync("dist", { recursive: true });
buildSync({
  entryPoints: [
    { in: "src/main.tsx", out: "app" },
    { in: "src/styles/main.css", out: "app" },
  ],
  outdir: "dist",
  bundle: true,
  minify: true,
  format: "esm",
  charset: "utf8",
  target: ["chrome123", "firefox121", "safari17.5"],
  // Calls of `h` are shorter than those of the automatic runtime, with which tsconfig.json checks the types.
  tsconfigRaw: { compilerOptions: { jsxFactory: "h", jsxFragmentFactory: "Fragment" } },
  inject: ["src/jsx.ts"],
});

let page = read("src/index.html");
let size = 0;
for (const name of ["app.js", "app.css"]) {
  const content = readFileSync(`dist/${name}`);
  const hash = createHash("sha256").update(content).digest("hex").slice(0, 16);
  page = page.replace(`/ui/${name}`, `/ui/${name}?v=${hash}`);
  size += gzipSync(content).length;
}
writeFileSync("dist/index.html", page);
writeFileSync("dist/notices.txt", `The dashboard contains Preact.\n\n${read("node_modules/preact/LICENSE")}`);

console.log(`script and styles with gzip: ${size} of at most ${SIZE_LIMIT} bytes`);
if (size > SIZE_LIMIT) process.exit(1);
