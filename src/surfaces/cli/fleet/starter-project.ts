/**
 * Writes the files of a starter, and makes its directory a project whose programs can import Skein.
 * A globally installed Skein is out of a program's reach, and cannot import the project's packages
 * either, so a project without Skein gets a copy.
 */
import { existsSync, lstatSync, readdirSync } from 'node:fs';
import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ProblemError } from '../../../platform/problem.ts';

export const PACKAGE_ROOT: string = fileURLToPath(new URL('../../../../', import.meta.url));
const VENDORED = 'vendor/skein';

export interface Starter {
  /** The content of each file, by name. */
  readonly files: ReadonlyMap<string, string>;
  /**
   * The packages that it imports besides Skein. They get the versions that Skein is tested with.
   */
  readonly packages: readonly string[];
  /** The command of `npm start`. */
  readonly start: string;
  /** What to suggest if a file exists. */
  readonly whenOccupied: string;
}

export interface WrittenProject {
  readonly written: readonly string[];
  /**
   * The command that installs what the project's programs cannot import yet, or null if nothing is
   * missing.
   */
  readonly install: string | null;
}

type Versions = Readonly<Record<string, string>>;
type Manifest = Readonly<Record<'dependencies' | 'devDependencies', Versions>> & {
  readonly scripts?: unknown;
};

/**
 * Writes nothing if one of the starter's files exists. An existing package.json or copy of Skein is
 * left as it is.
 */
export async function writeProject(cwd: string, starter: Starter): Promise<WrittenProject> {
  const {
    scripts: _,
    devDependencies,
    ...manifest
  } = JSON.parse(await readFile(join(PACKAGE_ROOT, 'package.json'), 'utf8')) as Manifest;
  const versions: Versions = { ...devDependencies, ...manifest.dependencies };
  const dependencies = Object.fromEntries(
    starter.packages.map((name) => [name, `^${versions[name]!}`]),
  );
  const lacksSkein = !isInstalled('skein', cwd);
  if (lacksSkein) dependencies.skein = `file:${VENDORED}`;
  const exists = (name: string): boolean =>
    lstatSync(join(cwd, name), { throwIfNoEntry: false }) !== undefined;
  const writesManifest = lacksSkein && !exists('package.json');
  const copiesSkein = lacksSkein && !existsSync(join(cwd, VENDORED, 'package.json'));
  const files = new Map(starter.files);
  if (writesManifest) {
    const type = mayHoldCommonJs(cwd) ? {} : { type: 'module' };
    files.set(
      'package.json',
      jsonText({ private: true, ...type, scripts: { start: starter.start }, dependencies }),
    );
  }
  const written = [...files.keys(), ...(copiesSkein ? [VENDORED] : [])];
  const existing = written.find(exists);
  if (existing !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: `${join(cwd, existing)} already exists, and skein init never overwrites it`,
      next: starter.whenOccupied,
    });
  }

  await Promise.all(
    [...files].map(([name, content]) => writeFile(join(cwd, name), content, { flag: 'wx' })),
  );
  if (copiesSkein) {
    const parts = ['dist', 'schema', 'LICENSE'].filter((name) =>
      existsSync(join(PACKAGE_ROOT, name)),
    );
    await Promise.all(
      parts.map((name) =>
        cp(join(PACKAGE_ROOT, name), join(cwd, VENDORED, name), { recursive: true }),
      ),
    );
    await writeFile(join(cwd, VENDORED, 'package.json'), jsonText(manifest));
    // A clone needs the whole copy, and many projects ignore names such as `dist` and `coverage`.
    await writeFile(join(cwd, VENDORED, '.gitignore'), '!*\nnode_modules\n');
  }
  // The copy has no dependencies until `npm install`, which needs the network. If Skein is all that
  // the starter imports, a link to the running installation serves until then; `npm install`
  // replaces it.
  if (writesManifest && starter.packages.length === 0 && !exists('node_modules')) {
    await mkdir(join(cwd, 'node_modules'));
    await symlink(PACKAGE_ROOT, join(cwd, 'node_modules/skein'));
  }
  const missing = Object.entries(dependencies).filter(([name]) => !isInstalled(name, cwd));
  const named = writesManifest ? [] : missing.map(([name, range]) => `"${name}@${range}"`);
  return { written, install: missing.length === 0 ? null : ['npm install', ...named].join(' ') };
}

/** Whether `"type": "module"` could change the meaning of files that are there already. */
function mayHoldCommonJs(directory: string): boolean {
  return readdirSync(directory, { withFileTypes: true }).some(
    (entry) => !entry.name.startsWith('.') && (entry.isDirectory() || entry.name.endsWith('.js')),
  );
}

function isInstalled(name: string, directory: string): boolean {
  const parent = dirname(directory);
  return (
    existsSync(join(directory, 'node_modules', name, 'package.json')) ||
    (parent !== directory && isInstalled(name, parent))
  );
}

function jsonText(value: object): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}
