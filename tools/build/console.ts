/**
 * Writes the bundled console, and its views for a run's report, to `dist/`. Scripts are compressed.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { brotliCompressSync, constants } from 'node:zlib';
import { bundleConsole, bundleReport } from '../console/bundle.ts';

// Higher levels take seconds, before every test run.
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } };

export async function writeConsole(): Promise<void> {
  writeFolder('public', await bundleConsole());
  const { script, style } = await bundleReport();
  writeFolder('report', Object.entries({ 'report.js': script, 'report.css': style }));
}

function writeFolder(folder: string, files: Iterable<readonly [name: string, text: string]>): void {
  const directory = `dist/surfaces/console/${folder}`;
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const [name, text] of files) {
    if (name.endsWith('.js')) {
      writeFileSync(`${directory}/${name}.br`, brotliCompressSync(text, BROTLI));
    } else {
      writeFileSync(`${directory}/${name}`, text);
    }
  }
}
