// Starts the demo from an installed package. Node does not run TypeScript inside node_modules, so
// this runs a temporary copy.
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const missing = ['pg', '@nats-io/transport-node', '@nats-io/jetstream'].filter((name) => {
  try {
    return !import.meta.resolve(name);
  } catch {
    return true;
  }
});
if (missing.length > 0) {
  console.error(`This demo needs more packages. Run: npm install ${missing.join(' ')}`);
  process.exit(1);
}

const copy = mkdtempSync(join(tmpdir(), 'skein-on-call-'));
process.on('exit', () => rmSync(copy, { recursive: true, force: true }));
cpSync(import.meta.dirname, copy, { recursive: true });
writeFileSync(join(copy, 'package.json'), '{ "type": "module" }\n');
symlinkSync(join(import.meta.dirname, '../../..'), join(copy, 'node_modules'));
await import(pathToFileURL(join(copy, 'main.ts')).href);
