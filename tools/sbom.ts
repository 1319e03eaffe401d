/**
 * `node tools/sbom.ts`: prints a CycloneDX bill of materials of a production install and the
 * packages in its bundle.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BUNDLED_PACKAGES } from './build/packages.ts';

interface LockedPackage {
  readonly dev?: true;
  readonly devOptional?: true;
  readonly dependencies?: Readonly<Record<string, string>>;
}

const read = (name: string) =>
  JSON.parse(readFileSync(new URL(`../${name}`, import.meta.url), 'utf8'));
const { name, version, description, license, dependencies, optionalDependencies } =
  read('package.json');
const lock = read('package-lock.json');

const bundled = new Set<string>();
for (const direct of [...BUNDLED_PACKAGES, 'hash-wasm']) {
  bundled.add(`node_modules/${direct}`);
  dependencies[direct] = lock.packages[`node_modules/${direct}`].version;
}
for (const path of bundled) {
  for (const dependency of Object.keys(lock.packages[path].dependencies ?? {})) {
    const nested = `${path}/node_modules/${dependency}`;
    bundled.add(nested in lock.packages ? nested : `node_modules/${dependency}`);
  }
}

const manifest = { name, version, description, license, dependencies, optionalDependencies };
const production = Object.entries<LockedPackage>(lock.packages).flatMap(
  ([path, { dev, devOptional, ...locked }]) =>
    bundled.has(path) || !(dev || devOptional) ? [[path, locked]] : [],
);

// `npm sbom --omit=dev` also omits a dependency that a development tool shares, so npm gets a
// project without those tools.
const scratch = mkdtempSync(join(tmpdir(), 'skein-sbom-'));
try {
  const cwd = join(scratch, name);
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(manifest));
  writeFileSync(
    join(cwd, 'package-lock.json'),
    JSON.stringify({ ...lock, packages: { ...Object.fromEntries(production), '': manifest } }),
  );
  execFileSync(
    'npm',
    ['sbom', '--sbom-format=cyclonedx', '--package-lock-only', `--prefix=${cwd}`],
    { cwd, stdio: 'inherit' },
  );
} finally {
  rmSync(scratch, { recursive: true });
}
