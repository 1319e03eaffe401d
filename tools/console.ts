/** `node tools/console.ts`: writes the bundled console, and its views for a run's report, to `dist/`. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { bundleConsole, bundleReport } from './console/bundle.ts';

const directory = new URL('../dist/surfaces/console/public/', import.meta.url);
const files = await bundleConsole();
rmSync(directory, { recursive: true, force: true });
mkdirSync(directory, { recursive: true });
for (const [name, text] of files) writeFileSync(new URL(name, directory), text);

const report = new URL('../report/', directory);
const { script, style } = await bundleReport();
mkdirSync(report, { recursive: true });
writeFileSync(new URL('report.js', report), script);
writeFileSync(new URL('report.css', report), style);
