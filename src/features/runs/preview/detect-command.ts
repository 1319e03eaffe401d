/**
 * Finds the command that serves the application in one directory, by the conventions of Django,
 * FastAPI, package scripts and Procfiles.
 */
import { posix } from 'node:path';
import type { ReadTree } from '../workspace/io/index.ts';
import { programArgs } from '../checks/io/index.ts';

export interface ServerCommand {
  /** A shell command. */
  readonly command: string;
  /** Relative to the top of the repository. */
  readonly directory: string;
  /** The port on which it listens, if that is not the one in `$PORT`. */
  readonly port?: number | undefined;
  /** The framework's own command that applies the migrations. */
  readonly migrate?: string | undefined;
  /**
   * `workspaces` is a script that only runs those of a monorepo's packages. An `other` command is
   * the whole application.
   */
  readonly role: 'front-end' | 'api' | 'workspaces' | 'other';
  /**
   * The port that a command which listens on `$PORT` has in development, where the application's
   * other parts expect it.
   */
  readonly usualPort?: number | undefined;
}

type Fields = Readonly<Record<string, unknown>>;
export type PackageManifest = Fields &
  Partial<Readonly<Record<'scripts' | 'dependencies' | 'devDependencies', Fields>>>;

type Found = Omit<ServerCommand, 'directory'> | null;
/** Reads a file of one directory. */
type Read = (name: string) => Promise<string | null>;

export const HOW_TO_SET =
  "name its command in skein.yaml, as in: preview: 'npm run serve -- --port $PORT'";

const HOST_AND_PORT = '--host 127.0.0.1 --port $PORT';
/** The servers of frameworks, with their default port and the flags that set the address. */
const FRAMEWORKS: readonly (readonly [server: RegExp, port: number, flags: string])[] = [
  [/\b(?:vite|react-router|remix vite:dev)(?: dev| serve)?(?= -|["']|$)/, 5173, HOST_AND_PORT],
  [/\bnext(?: dev)?(?= -|["']|$)/, 3000, '--hostname 127.0.0.1 --port $PORT'],
  [/\bnux[ti] dev\b/, 3000, HOST_AND_PORT],
  [/\bastro dev\b/, 4321, HOST_AND_PORT],
  [/\bng serve\b/, 4200, HOST_AND_PORT],
  [/\bgatsby develop\b/, 8000, HOST_AND_PORT],
  [/\b(?:vue-cli-service serve|webpack serve|webpack-dev-server)\b/, 8080, HOST_AND_PORT],
];
const NAMED_PORT = /(?:--port[= ]|\s-p |\bPORT=)(\d{2,5})\b/;
/** A `dev` script that starts with one of these only rebuilds files. */
const COMPILER = /^(?:tsc|tsup|rollup|tailwindcss|sass|vite build)(?: [^&|;]*)?$/;
const MIGRATION_SCRIPTS = ['db:migrate', 'migrate'];
const FASTAPI_FILES = [
  'main.py',
  'app.py',
  'api.py',
  'app/main.py',
  'app/app.py',
  'app/api.py',
  'src/main.py',
];
const VITE_CONFIGS = ['ts', 'js', 'mts', 'mjs'].map((extension) => `vite.config.${extension}`);
const PYTHON_PORT = 8000;
const API_LIBRARY =
  /^(?:express|fastify|hono|koa|elysia|restify|@nestjs\/core|@hapi\/hapi|@adonisjs\/core|@apollo\/server)$/;
const RUNS_WORKSPACES =
  /^(?:(?:turbo|lerna|nx)\b|(?:npm|pnpm|yarn|bun)\b.* (?:-r|-F|-w|-C|--recursive|--filter|--prefix|--cwd|--dir|(?:--)?workspaces?)\b)[^&;]*$/;
const RUNS_SEVERAL = /\b(?:concurrently|npm-run-all|run-p)\b|[^&>]&[^&>]/;

/**
 * A Python project often has a package.json only for its assets, so a script that names no known
 * server comes last.
 */
export async function detectIn(tree: ReadTree, directory: string): Promise<ServerCommand | null> {
  const read: Read = (name) => tree.readFile(posix.join(directory, name));
  const script = packageScript(await readPackage(tree, directory));
  const found =
    (await django(read)) ??
    (script && (await frameworkScript(script, read))) ??
    (await fastApi(read)) ??
    (await procfile(read)) ??
    (script && plainScript(script));
  return found && { ...found, directory };
}

/** Returns an empty manifest if the directory has none that is valid. */
export async function readPackage(tree: ReadTree, directory: string): Promise<PackageManifest> {
  try {
    return {
      ...(JSON.parse(
        (await tree.readFile(posix.join(directory, 'package.json'))) ?? '{}',
      ) as PackageManifest),
    };
  } catch {
    return {};
  }
}

async function django(read: Read): Promise<Found> {
  if (!/\bdjango\b/.test((await read('manage.py')) ?? '')) return null;
  const command = 'python manage.py runserver --noreload 127.0.0.1:$PORT';
  return {
    command,
    migrate: 'python manage.py migrate --noinput',
    role: 'api',
    usualPort: PYTHON_PORT,
  };
}

async function fastApi(read: Read): Promise<Found> {
  for (const file of FASTAPI_FILES) {
    const variable = /^(\w+)(?: *: *[\w.]+)? *= *(?:fastapi\.)?FastAPI\(/m.exec(
      (await read(file)) ?? '',
    )?.[1];
    if (variable === undefined) continue;
    const module = file.replace(/\.py$/, '').replaceAll('/', '.');
    const migrate =
      (await read('alembic.ini')) === null ? undefined : 'python -m alembic upgrade head';
    return {
      command: `python -m uvicorn ${module}:${variable} ${HOST_AND_PORT}`,
      migrate,
      role: 'api',
      usualPort: PYTHON_PORT,
    };
  }
  return null;
}

async function procfile(read: Read): Promise<Found> {
  const text = (await read('Procfile')) ?? '';
  const command = /^web:[ \t]*(\S.*)/m.exec(text)?.[1];
  if (command === undefined) return null;
  return {
    command,
    port: namedPort(command),
    migrate: /^release:[ \t]*(\S.*)/m.exec(text)?.[1],
    role: 'other',
  };
}

interface Script {
  readonly name: string;
  readonly line: string;
  readonly migrate: string | undefined;
  readonly isApi: boolean;
}

function packageScript({ scripts, dependencies, bin }: PackageManifest): Script | null {
  // A package with `bin` is a tool, even if it can serve HTTP.
  const isApi =
    bin === undefined && Object.keys(dependencies ?? {}).some((name) => API_LIBRARY.test(name));
  const migration = MIGRATION_SCRIPTS.find((name) => typeof scripts?.[name] === 'string');
  const migrate = migration && `npm run ${migration}`;
  for (const name of ['dev', 'start']) {
    const line = scripts?.[name];
    if (typeof line === 'string' && !COMPILER.test(line.trim())) {
      return { name, line: line.trim(), migrate, isApi };
    }
  }
  return null;
}

async function frameworkScript(script: Script, read: Read): Promise<Found> {
  const { line } = script;
  const framework = FRAMEWORKS.find(([server]) => server.test(line));
  if (framework === undefined) return null;
  const [server, defaultPort, flags] = framework;
  const plain = {
    ...plainScript(script),
    role: RUNS_SEVERAL.test(line) ? 'other' : 'front-end',
  } as const;
  if (plain.port !== undefined) return plain;

  const usualPort =
    (server.test('vite') ? await configuredVitePort(read) : undefined) ?? defaultPort;
  // npm appends arguments to the end of the script, so they reach only its last command.
  const lastCommand = programArgs(line.split(/[&|;]/).at(-1)!).join(' ');
  if (server.exec(lastCommand)?.index !== 0) return { ...plain, port: usualPort };
  // A server may reject a flag that is given twice.
  const missing = /--host|\s-H\b/.test(lastCommand) ? '--port $PORT' : flags;
  return /--port|\s-p\b/.test(lastCommand)
    ? plain
    : { ...plain, command: `${plain.command} -- ${missing}`, usualPort };
}

async function configuredVitePort(read: Read): Promise<number | undefined> {
  const text = (await Promise.all(VITE_CONFIGS.map(read))).join('');
  const port = Number(
    /\bserver: *\{(?:[^{}]|\{(?:[^{}]|\{[^{}]*\})*\})*?\bport: *(\d{2,5})\b/.exec(text)?.[1],
  );
  return port <= 65_535 ? port : undefined;
}

function plainScript({ name, line, migrate, isApi }: Script): NonNullable<Found> {
  const found = { command: `npm run ${name}`, port: namedPort(line), migrate };
  if (RUNS_WORKSPACES.test(line)) return { ...found, role: 'workspaces' };
  return { ...found, role: isApi && !RUNS_SEVERAL.test(line) ? 'api' : 'other' };
}

function namedPort(line: string): number | undefined {
  const port = Number(NAMED_PORT.exec(line)?.[1]);
  return port <= 65_535 ? port : undefined;
}
