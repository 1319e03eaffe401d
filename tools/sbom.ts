/** `node tools/sbom.ts`: prints a CycloneDX bill of materials of a production install, from the lockfile. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const read = (name: string) => JSON.parse(readFileSync(new URL(`../${name}`, import.meta.url), 'utf8'));
const { name, version, description, license, dependencies } = read('package.json');
const manifest = { name, version, description, license, dependencies };
const lock = read('package-lock.json');
const production = Object.entries<{ dev?: true; devOptional?: true }>(lock.packages).filter(
  ([, one]) => !one.dev && !one.devOptional,
);

// `npm sbom --omit=dev` also omits a dependency that a development tool shares, so npm gets a project without those tools.
const scratch = mkdtempSync(join(tmpdir(), 'skein-sbom-'));
try {
  const cwd = join(scratch, name);
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify(manifest));
  writeFileSync(
    join(cwd, 'package-lock.json'),
    JSON.stringify({ ...lock, packages: { ...Object.fromEntries(production), '': manifest } }),
  );
  execFileSync('npm', ['sbom', '--sbom-format=cyclonedx', '--package-lock-only', `--prefix=${cwd}`], { cwd, stdio: 'inherit' });
} finally {
  rmSync(scratch, { recursive: true });
}
