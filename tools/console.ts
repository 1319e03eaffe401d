/** `node tools/console.ts`: writes the bundled console, and its views for a run's report, to `dist/`. Scripts are compressed. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { brotliCompressSync } from 'node:zlib';
import { bundleConsole, bundleReport } from './console/bundle.ts';

function writeFolder(folder: string, files: Iterable<readonly [name: string, text: string]>): void {
  const directory = new URL(`../dist/surfaces/console/${folder}/`, import.meta.url);
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const [name, text] of files) {
    if (name.endsWith('.js')) writeFileSync(new URL(`${name}.br`, directory), brotliCompressSync(text));
    else writeFileSync(new URL(name, directory), text);
  }
}

writeFolder('public', await bundleConsole());
const { script, style } = await bundleReport();
writeFolder('report', Object.entries({ 'report.js': script, 'report.css': style }));
