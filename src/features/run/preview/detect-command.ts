/** Finds the command that serves a project's application, by the conventions of Django, FastAPI, package scripts and Procfiles. */
import { posix } from 'node:path';
import { ProblemError } from '../../../platform/problem.ts';
import type { ReadTree } from '../../../shared/workspace/index.ts';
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
}

type Found = Omit<ServerCommand, 'directory'> | null;
/** Reads a file of one directory. */
type Read = (name: string) => Promise<string | null>;

export const HOW_TO_SET = "name its command in skein.yaml, as in: preview: 'npm run serve -- --port $PORT'";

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
const FASTAPI_FILES = ['main.py', 'app.py', 'api.py', 'app/main.py', 'app/app.py', 'app/api.py', 'src/main.py'];
const MANIFEST = /^(?:[^/]+\/){1,2}(?:package\.json|manage\.py|pyproject\.toml|requirements\.txt|Procfile)$/;
const NOT_THE_APPLICATION = /(?:^|\/)(?:node_modules|examples?|tests?|fixtures|docs)\//;

/**
 * Looks in the `preferred` directories in order, and then for a single application up to two levels below the top.
 * @throws ProblemError if there is none, or several.
 */
export async function detectCommand(tree: ReadTree, preferred: readonly string[]): Promise<ServerCommand> {
  for (const directory of preferred) {
    const found = await detectIn(tree, directory);
    if (found !== null) return found;
  }

  const manifests = tree.treeFiles.filter((path) => MANIFEST.test(path) && !NOT_THE_APPLICATION.test(path));
  const below: ServerCommand[] = [];
  for (const directory of new Set(manifests.map((path) => posix.dirname(path)))) {
    const found = await detectIn(tree, directory);
    if (found !== null) below.push(found);
  }
  if (below.length === 1) return below[0]!;
  if (below.length === 0) {
    const searched = 'there is no dev or start script in package.json, no manage.py, no FastAPI application and no Procfile';
    throw new ProblemError({ kind: 'missing', what: 'found no application to preview', next: HOW_TO_SET, details: [searched] });
  }
  const next = `choose one in skein.yaml, as in: preview: { directory: ${below[0]!.directory} }`;
  const choices = below.map(({ directory, command }) => `${directory}: ${command}`);
  throw new ProblemError({ kind: 'missing', what: 'found several applications to preview', next, details: choices });
}

/** A Python project often has a package.json only for its assets, so a script that names no known server comes last. */
export async function detectIn(tree: ReadTree, directory: string): Promise<ServerCommand | null> {
  const read: Read = (name) => tree.readFile(posix.join(directory, name));
  const script = await packageScript(read);
  const found =
    (await django(read)) ??
    (script && frameworkScript(script)) ??
    (await fastApi(read)) ??
    (await procfile(read)) ??
    (script && plainScript(script));
  return found && { ...found, directory };
}

async function django(read: Read): Promise<Found> {
  if (!/\bdjango\b/.test((await read('manage.py')) ?? '')) return null;
  return { command: 'python manage.py runserver --noreload 127.0.0.1:$PORT', migrate: 'python manage.py migrate --noinput' };
}

async function fastApi(read: Read): Promise<Found> {
  for (const file of FASTAPI_FILES) {
    const variable = /^(\w+)(?: *: *[\w.]+)? *= *(?:fastapi\.)?FastAPI\(/m.exec((await read(file)) ?? '')?.[1];
    if (variable === undefined) continue;
    const module = file.replace(/\.py$/, '').replaceAll('/', '.');
    const migrate = (await read('alembic.ini')) === null ? undefined : 'python -m alembic upgrade head';
    return { command: `python -m uvicorn ${module}:${variable} ${HOST_AND_PORT}`, migrate };
  }
  return null;
}

async function procfile(read: Read): Promise<Found> {
  const text = (await read('Procfile')) ?? '';
  const command = /^web:[ \t]*(\S.*)/m.exec(text)?.[1];
  return command === undefined ? null : { command, port: namedPort(command), migrate: /^release:[ \t]*(\S.*)/m.exec(text)?.[1] };
}

interface Script {
  readonly name: string;
  readonly line: string;
  readonly migrate: string | undefined;
}

async function packageScript(read: Read): Promise<Script | null> {
  let scripts: Readonly<Record<string, unknown>> | undefined;
  try {
    ({ scripts } = JSON.parse((await read('package.json')) ?? '{}') as { scripts?: Record<string, unknown> });
  } catch {
    return null;
  }
  const migration = MIGRATION_SCRIPTS.find((name) => typeof scripts?.[name] === 'string');
  const migrate = migration && `npm run ${migration}`;
  for (const name of ['dev', 'start']) {
    const line = scripts?.[name];
    if (typeof line === 'string' && !COMPILER.test(line.trim())) return { name, line: line.trim(), migrate };
  }
  return null;
}

function frameworkScript(script: Script): Found {
  const { line } = script;
  const framework = FRAMEWORKS.find(([server]) => server.test(line));
  if (framework === undefined) return null;
  const [server, defaultPort, flags] = framework;
  const plain = plainScript(script);
  if (plain.port !== undefined) return plain;
  // npm appends arguments to the end of the script, so they reach only its last command.
  const lastCommand = programArgs(line.split(/[&|;]/).at(-1)!).join(' ');
  if (server.exec(lastCommand)?.index !== 0) return { ...plain, port: defaultPort };
  // A server may reject a flag that is given twice.
  const missing = /--host|\s-H\b/.test(lastCommand) ? '--port $PORT' : flags;
  return /--port|\s-p\b/.test(lastCommand) ? plain : { ...plain, command: `${plain.command} -- ${missing}` };
}

function plainScript({ name, line, migrate }: Script): NonNullable<Found> {
  return { command: `npm run ${name}`, port: namedPort(line), migrate };
}

function namedPort(line: string): number | undefined {
  const port = Number(NAMED_PORT.exec(line)?.[1]);
  return port <= 65_535 ? port : undefined;
}
