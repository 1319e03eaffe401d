/**
 * Builds everything in `dist/` but the type declarations, unless it is up to date. Runs in the
 * repository's root.
 */
import { createHash } from 'node:crypto';
import { existsSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { sourceFiles } from './entries.ts';

/** The hash of the inputs. It is written last, so an interrupted build has none. */
const STAMP = 'dist/inputs.sha256';
const BLAKE3 = 'node_modules/hash-wasm/dist/blake3.umd.min.js';

export async function buildIfStale(): Promise<void> {
  const inputs = hashInputs();
  if (existsSync(STAMP) && readFileSync(STAMP, 'utf8') === inputs) return;

  for (const file of [STAMP, ...globSync('dist/**/*.{js,cjs,map}')]) rmSync(file, { force: true });
  await build();
  writeFileSync(STAMP, inputs);
}

function hashInputs(): string {
  const sources = sourceFiles('**/*.*').map((file) => `src/${file}`);
  const tools = globSync('tools/{build,console}/*').toSorted();
  const hash = createHash('sha256');
  for (const file of [...sources, ...tools, 'package.json', 'package-lock.json']) {
    hash.update(`\0${file}\0`).update(readFileSync(file));
  }
  return hash.digest('hex');
}

async function build(): Promise<void> {
  const { writeBundle } = await import('./bundle.ts');
  const { writeBridges } = await import('./bridges.ts');
  const { writeConsole } = await import('./console.ts');
  const { collectLicenses } = await import('./licenses.ts');
  const { simulatedCode } = await import('../../src/features/simulate/code-hash.ts');

  const [bundled] = await Promise.all([writeBundle(), writeConsole()]);
  // Node parses the nearest package.json again for every import, and ours has large `exports`.
  writeFileSync('dist/package.json', '{ "type": "module" }\n');
  writeFileSync('dist/simulation.sha256', simulatedCode());
  // Skein uses one file of hash-wasm, so users get that file instead of the package.
  writeFileSync('dist/blake3-wasm.cjs', readFileSync(BLAKE3));
  writeFileSync('dist/licenses.txt', collectLicenses([...bundled, BLAKE3]));
  await writeBridges();
}
