/**
 * The package as users get it: installed globally from a git URL, then packed and installed in an
 * empty directory.
 */
import { execFile, execFileSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { BUNDLED_PACKAGES } from '../../tools/build/packages.ts';
import { git } from '../features/runs/repositories.ts';
import { SOAK } from '../seeds.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const HERE = fileURLToPath(new URL('../..', import.meta.url));
// An install from git fetches the build tools and builds, beside other tests.
const NPM_MS_MAX = 900_000;
const NPM_BYTES_MAX = 16 * 1024 * 1024; // `pack --json` lists every file
const run = promisify(execFile);
const QUIET = [
  '--prefer-offline',
  '--no-audit',
  '--no-fund',
  '--no-save',
  '--loglevel=error',
  '--fetch-retries=0',
];
const BUILD_TOOLS = ['hash-wasm', 'node', 'typescript', '@types/node', ...BUNDLED_PACKAGES];
/** The code that the build runs or bundles. */
const BUILD_SOURCES = [
  'tools/build*',
  'tools/pack*',
  'tools/console*',
  'src/surfaces/console/page',
  ':!*.test.ts',
];
const IMPORT = "(^(import|export|[}]).* from |^@?import |import[(])'[^']+'";

export interface Installed {
  /** An npm project of its own that depends on skein alone. */
  readonly app: string;
  readonly package: string;
  /** What `npx skein` starts. */
  readonly bin: string;
  /**
   * The prefix of the global install from git; null without a registry and with nothing in the
   * cache.
   */
  readonly prefix: string | null;
  /** Paths in the tarball. */
  readonly packed: readonly string[];
}

export async function npm(cwd: string, args: readonly string[]): Promise<string> {
  // A registry behind a proxy needs its certificate.
  const ofThisProcess = /^(?:npm_|NODE_(?!EXTRA_CA_CERTS$)|VITEST|CI$)/;
  const kept = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !ofThisProcess.test(name)),
  );
  const { stdout } = await run('npm', args, {
    cwd,
    timeout: NPM_MS_MAX,
    killSignal: 'SIGKILL', // asked to end, it goes on for most of a minute
    maxBuffer: NPM_BYTES_MAX,
    env: { ...kept, PATH: [dirname(process.execPath), process.env.PATH ?? ''].join(delimiter) },
  });
  return stdout;
}

export async function installPacked(): Promise<Installed> {
  const home = temporaryDirectory('packed');
  const source = snapshot(join(home, 'source'));
  const prefix = (await hasRegistry(home)) ? join(home, 'global') : null;
  if (prefix !== null) {
    await npm(home, [
      'install',
      '--global',
      '--prefix',
      prefix,
      ...QUIET,
      `git+${pathToFileURL(source).href}`,
    ]);
  } else {
    symlinkSync(join(HERE, 'node_modules'), join(source, 'node_modules'));
    await npm(source, ['run', 'prepack']);
  }
  // `prepare` ran `prepack`, so this is what `npm pack` gives, without a second build.
  const built = prefix === null ? source : join(prefix, 'lib/node_modules/skein');
  const [tarball] = JSON.parse(
    await npm(built, ['pack', '--json', '--ignore-scripts', '--pack-destination', home]),
  ) as {
    readonly filename: string;
    readonly files: readonly { readonly path: string }[];
  }[];
  const app = join(home, 'app');
  mkdirSync(app);
  const file = join(home, tarball!.filename);
  try {
    await npm(app, ['install', '--prefix', app, ...QUIET, file]);
  } catch {
    unpack(file, app); // no registry and nothing in the cache
  }
  return {
    app,
    package: join(app, 'node_modules', 'skein'),
    bin: join(app, 'node_modules', '.bin', 'skein'),
    prefix,
    packed: tarball!.files.map(({ path }) => path),
  };
}

/**
 * Packs this working tree into a directory, with the bundle that the global set-up built. Returns
 * the tarball's name.
 */
export async function packInto(directory: string): Promise<string> {
  const [{ filename }] = JSON.parse(
    await npm(HERE, ['pack', '--json', '--ignore-scripts', '--pack-destination', directory]),
  );
  return filename;
}

/** A repository whose only commit is this working tree, uncommitted changes included. */
function snapshot(top: string): string {
  const listed = [
    '-c',
    'safe.directory=*',
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
  ];
  for (const path of git(HERE, ...listed).split('\0')) {
    if (path !== '' && existsSync(join(HERE, path))) {
      cpSync(join(HERE, path), join(top, path), { recursive: true });
    }
  }
  if (!SOAK) shortenBuild(top);
  for (const args of [
    ['init', '-q'],
    ['config', 'core.compression', '0'], // npm clones it several times
    ['config', 'pack.window', '0'],
    ['add', '-A'],
    ['commit', '-q', '-m', 'snapshot'],
  ]) {
    git(top, ...args);
  }
  return top;
}

/**
 * Drops the two most expensive steps of an install from git: type checking, and installing the
 * development dependencies that the build does not load. Neither changes `dist/`, and the gate
 * covers both with `npm ci` and `npm run verify`.
 */
function shortenBuild(top: string): void {
  const edit = (file: string, change: (json: Record<string, object>) => object): void => {
    const json = JSON.parse(readFileSync(join(top, file), 'utf8')) as Record<string, object>;
    writeFileSync(join(top, file), JSON.stringify({ ...json, ...change(json) }, null, 2));
  };
  edit('tsconfig.base.json', ({ compilerOptions }) => ({
    compilerOptions: { ...compilerOptions, noCheck: true },
  }));
  const imports = git(
    HERE,
    '-c',
    'safe.directory=*',
    'grep',
    '--untracked',
    '-hoE',
    IMPORT,
    '--',
    ...BUILD_SOURCES,
  );
  const isNeeded = (name: string): boolean =>
    BUILD_TOOLS.includes(name) || new RegExp(`'${name}['/]`).test(imports);
  edit('package.json', ({ devDependencies }) => ({
    devDependencies: Object.fromEntries(
      Object.entries(devDependencies!).filter(([name]) => isNeeded(name)),
    ),
  }));
}

function hasRegistry(cwd: string): Promise<boolean> {
  return npm(cwd, ['view', 'yaml', 'version', '--prefer-offline', '--fetch-retries=0']).then(
    () => true,
    () => false,
  );
}

/** What `npm install` would do, with the dependencies that this checkout has. */
function unpack(file: string, app: string): void {
  const modules = join(app, 'node_modules');
  const into = join(modules, 'skein');
  rmSync(modules, { recursive: true, force: true }); // what npm had brought so far
  mkdirSync(into, { recursive: true });
  mkdirSync(join(modules, '.bin'), { recursive: true });
  execFileSync('tar', ['-xzf', file, '-C', into, '--strip-components=1']);
  const { packages } = JSON.parse(readFileSync(join(HERE, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: true; devOptional?: true; optional?: true }>;
  };
  for (const [path, { dev, devOptional, optional }] of Object.entries(packages)) {
    if (path !== '' && !dev && !devOptional && !optional) {
      cpSync(join(HERE, path), join(app, path), { recursive: true });
    }
  }
  chmodSync(join(into, 'dist/surfaces/cli/bin.js'), 0o755);
  if (!existsSync(join(modules, '.bin', 'skein'))) {
    symlinkSync('../skein/dist/surfaces/cli/bin.js', join(modules, '.bin', 'skein'));
  }
}

/**
 * The `node_modules` in which each package from npm is, in their order; null without a registry and
 * with nothing in the cache. All in one go; if that fails, whichever of them can be had.
 */
export async function fromNpm<const Specs extends readonly string[]>(
  specs: Specs,
): Promise<{ [I in keyof Specs]: string | null }> {
  const install = async (some: readonly string[]): Promise<string | null> => {
    const home = temporaryDirectory('tools');
    try {
      await npm(home, ['install', '--prefix', home, ...QUIET, '--ignore-scripts', ...some]);
      return join(home, 'node_modules');
    } catch {
      return null;
    }
  };
  const all = await install(specs);
  const each =
    all === null ? await Promise.all(specs.map((spec) => install([spec]))) : specs.map(() => all);
  return each as { [I in keyof Specs]: string | null };
}

/** Every package under a node_modules, nested ones too. */
export function packagesBelow(modules: string): string[] {
  if (!existsSync(modules)) return [];
  return readdirSync(modules)
    .filter((name) => !name.startsWith('.'))
    .flatMap((name) =>
      name.startsWith('@')
        ? readdirSync(join(modules, name)).map((one) => join(name, one))
        : [name],
    )
    .flatMap((name) => [
      join(modules, name),
      ...packagesBelow(join(modules, name, 'node_modules')),
    ]);
}
