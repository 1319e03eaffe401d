/** Gives a test's repository real tools from this project's development dependencies. */
import { cpSync, existsSync, mkdirSync, readFileSync, readlinkSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';

const ours = join(import.meta.dirname, '../../node_modules');

/**
 * Fills `modules` with the packages in `tools`, which maps a program to its package, and their
 * dependencies. Without a sandbox, a checkout gets a copy of every installed package, so a link to
 * this project's `node_modules` would copy hundreds of megabytes.
 */
export function copyTools(modules: string, tools: Record<string, string>): void {
  const needed = new Set(Object.values(tools));
  for (const name of needed) {
    cpSync(join(ours, name), join(modules, name), { recursive: true, verbatimSymlinks: true });
    const manifest = JSON.parse(readFileSync(join(ours, name, 'package.json'), 'utf8'));
    const peers = Object.keys(manifest.peerDependencies ?? {}).filter(
      (peer) => !manifest.peerDependenciesMeta?.[peer]?.optional,
    );
    for (const other of [
      ...Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies }),
      ...peers,
    ]) {
      if (existsSync(join(ours, other))) needed.add(other);
    }
  }
  mkdirSync(join(modules, '.bin'));
  for (const program of Object.keys(tools)) {
    symlinkSync(readlinkSync(join(ours, '.bin', program)), join(modules, '.bin', program));
  }
}
