/** `node tools/console.ts`: writes the bundled console to `dist/`. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { bundleConsole } from './console/bundle.ts';

const directory = new URL('../dist/surfaces/console/public/', import.meta.url);
const files = await bundleConsole();
rmSync(directory, { recursive: true, force: true });
mkdirSync(directory, { recursive: true });
for (const [name, text] of files) writeFileSync(new URL(name, directory), text);
