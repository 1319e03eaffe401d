/**
 * Diagnoses why a check fails inside Skein although it may pass for the user. Each diagnosis
 * requires both an error line in the check's output (a "clue") and a matching fact about this
 * machine. Nothing is run and no connection is opened.
 */
import { access, constants, readdir, readFile, stat } from 'node:fs/promises';
import { basename, extname, isAbsolute, join } from 'node:path';
import { escapeRegExp } from '../../../../core/kernel/escape-regexp.ts';
import type { work } from '../../contracts/index.ts';
import { listFiles } from '../../workspace/io/environment/ignored.ts';
import {
  errorLines,
  MISSING,
  NOT_PERMITTED,
  OFFLINE,
  READ_ONLY,
  REFUSED,
  unsetVariable,
} from './error-messages.ts';
import {
  dependenciesCommand,
  findJsPackages,
  findUninstalledPackages,
} from './detection/packages.ts';
import { pathInDirectory } from './detection/projects.ts';
import { programArgs, splitChain } from './detection/script.ts';

export type Cause = Omit<work.UnusableCheck, 'check'>;

export interface CheckEnvironment {
  readonly repository: string;
  readonly sandbox: work.RunSpec['sandbox'];
  /** The paths, files and services that the user has allowed in the sandbox. */
  readonly access: work.Access | undefined;
  /** Environment variables that the user has but checks do not receive. */
  readonly withheld: readonly string[];
  /** Lists the git-ignored files in the user's tree. Directories end in `/`. */
  readonly ignored: () => Promise<readonly string[]>;
}

const isDenied = (line: string): boolean =>
  READ_ONLY.test(line) || (process.platform === 'darwin' && NOT_PERMITTED.test(line));
const isClue = (line: string): boolean =>
  [REFUSED, OFFLINE, MISSING].some((pattern) => pattern.test(line)) ||
  isDenied(line) ||
  unsetVariable(line) !== null;
/** A shell's report that a program is not on the PATH. */
const NOT_ON_PATH =
  /^(?:\S*\/)?(?:ba|da)?sh: (?:line )?(?:\d+: )?([^\s:/]+): (?:command )?not found$/;
const SERVICE_CLUES = {
  redis: /6379|redis/i,
  mysql: /3306|mysql/i,
  postgres: /5432|postgres|^PG|^DATABASE|^DB/i,
};
const WRITES_TO_IT = 'unreviewed code will then write to it, and can destroy its data';
const CLUES_MAX = 60;
const CLUE_CHARS_MAX = 1000;

/**
 * Extracts the lines of a failed check's output that `causeOutsideCode` examines. If there are too
 * many, keeps the first and last ones.
 */
export function extractClues(output: string): string[] {
  const found = errorLines(output).flatMap((line) =>
    isClue(line) ? [line.slice(0, CLUE_CHARS_MAX)] : [],
  );
  const unique = [...new Set(found)];
  return unique.length <= CLUES_MAX
    ? unique
    : [...unique.slice(0, CLUES_MAX / 2), ...unique.slice(-CLUES_MAX / 2)];
}

/**
 * Tries each diagnosis in turn, and returns the first cause found. Returns null if nothing
 * indicates that Skein's environment is the cause.
 */
export async function causeOutsideCode(
  clues: readonly string[],
  environment: CheckEnvironment,
): Promise<Cause | null> {
  if (clues.length === 0) return null;
  for (const diagnose of [
    localService,
    readOnlyPath,
    emptySubmodule,
    uninstalledPackage,
    ignoredFile,
    hiddenFile,
    missingVariable,
    blockedNetwork,
  ]) {
    const cause = await diagnose(clues, environment);
    if (cause !== null) return cause;
  }
  return null;
}

/**
 * Detects a failed connection to a Unix socket or a port on which a service of this machine is
 * listening.
 */
async function localService(
  clues: readonly string[],
  { sandbox, access: granted }: CheckEnvironment,
): Promise<Cause | null> {
  if (sandbox === 'none') return null;
  const isGranted = (service: string): boolean =>
    granted?.services.some((one) => one.replace(/^.*:/, '') === service) ?? false;
  const serviceCause = (service: string, what: string): Cause => ({
    cause: `It connects to ${what}, and checks have no network`,
    remedy: `${offerPrivate(service)}. To use yours instead, add --sandbox-service ${service}: ${WRITES_TO_IT}`,
  });
  for (const path of absolutePaths(
    clues.filter((line) => REFUSED.test(line) || MISSING.test(line)),
  )) {
    if (!isGranted(path) && (await stat(path).catch(() => null))?.isSocket() === true) {
      return serviceCause(path, `the socket ${path}`);
    }
  }
  const refused = clues.filter((line) => REFUSED.test(line)).join('\n');
  if (refused === '') return null;
  const listening = (await listeningPorts()).filter((port) => !isGranted(port));
  const named = [
    ...refused.matchAll(
      /(?:(?:localhost|127\.0\.0\.1|0\.0\.0\.0|::1\]?)(?::|', )|\bport[ =])(\d{2,5})\b/g,
    ),
  ];
  const port = named.find((match) => listening.includes(match[1]!))?.[1];
  if (port !== undefined) return serviceCause(port, `the service on port ${port} of this machine`);
  // Python's socket errors (errno 111 is ECONNREFUSED) do not include the address. So suggest all
  // listening ports, except those of SSH, DNS and CUPS.
  const candidates = listening.filter((one) => !/^(?:22|53|631)$/.test(one));
  if (
    named.length > 0 ||
    candidates.length === 0 ||
    !/\[Errno 111\]|os error 111|\bcode: 111\b/.test(refused)
  ) {
    return null;
  }
  return serviceCause(
    'PORT',
    `a local service (listening on this machine: ${candidates.slice(0, 10).join(', ')})`,
  );
}

/** `clue` is a port, the path of a socket or the name of a variable. */
function offerPrivate(clue: string): string {
  const name = Object.entries(SERVICE_CLUES).find(([, pattern]) => pattern.test(clue))?.[0];
  const entry = name === undefined ? 'list it under services:' : `add services: [${name}]`;
  return `To give each check an empty one of its own, ${entry} in skein.yaml`;
}

/**
 * Reads the listening ports (state `0A`) from /proc. Only Linux has /proc, and only there does the
 * sandbox block loopback.
 */
async function listeningPorts(): Promise<string[]> {
  const tables = await Promise.all(
    ['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'utf8').catch(() => '')),
  );
  const rows = tables.join('\n').matchAll(/^\s*\d+: [0-9A-F]+:([0-9A-F]{4}) \S+ 0A /gm);
  return [...new Set([...rows].map((row) => String(Number.parseInt(row[1]!, 16))))];
}

function blockedNetwork(clues: readonly string[], { sandbox }: CheckEnvironment): Cause | null {
  // Ignore reserved domain names, which tests use to provoke this error on purpose. Also ignore a
  // missing Go module, which has its own diagnosis.
  const line = clues.find(
    (clue) =>
      OFFLINE.test(clue) &&
      !/^\S+\.go:\d+:\d+: /.test(clue) &&
      !/\.(?:invalid|test|example|localhost)\b(?!\.)/.test(clue),
  );
  if (sandbox === 'none' || line === undefined) return null;
  return {
    cause: `It needs the network, which checks do not have (${line.slice(0, 160)})`,
    remedy:
      'Download what it needs with setup: in skein.yaml, or name a command without those tests with --check',
  };
}

function readOnlyPath(clues: readonly string[], { sandbox }: CheckEnvironment): Cause | null {
  const [path] = absolutePaths(clues.filter(isDenied));
  if (sandbox !== 'full' || path === undefined) return null;
  if (process.platform === 'darwin') {
    return {
      cause: `It uses ${path}, which the sandbox denies`,
      remedy: `Allow reading with --sandbox-read ${path}; a command must write inside the checkout or $TMPDIR, or run with --no-sandbox`,
    };
  }
  return {
    cause: `It writes to ${path}, which is read-only in the sandbox`,
    remedy:
      'Name a command that writes inside the checkout or $TMPDIR with --check, or run with --no-sandbox',
  };
}

/**
 * Detects a missing file in a submodule that the user has checked out, but that is empty in a fresh
 * checkout.
 */
async function emptySubmodule(
  clues: readonly string[],
  { repository }: CheckEnvironment,
): Promise<Cause | null> {
  const modules = await readFile(join(repository, '.gitmodules'), 'utf8').catch(() => '');
  for (const [, path = ''] of modules.matchAll(/^\s*path\s*=\s*(.+?)\s*$/gm)) {
    if (!clues.some((line) => MISSING.test(line) && mentions(line, path))) continue;
    if ((await readdir(join(repository, path)).catch(() => [])).length === 0) continue;
    return {
      cause: `It needs the submodule ${path}, which is empty in a fresh checkout`,
      remedy: 'Add setup: git submodule update --init --recursive to skein.yaml',
    };
  }
  return null;
}

/**
 * Detects a missing program that the scripts of a JavaScript package call, while that package's
 * dependencies are not installed.
 */
async function uninstalledPackage(
  clues: readonly string[],
  { repository }: CheckEnvironment,
): Promise<Cause | null> {
  const [program] = clues.flatMap((line) => NOT_ON_PATH.exec(line)?.[1] ?? []);
  if (program === undefined) return null;
  const treeFiles = await listFiles(repository, []).catch(() => []);
  const files = new Set(treeFiles);
  const read = (path: string): Promise<string | null> =>
    readFile(join(repository, path), 'utf8').catch(() => null);
  const packages = await findJsPackages({ treeFiles, readFile: read }, files, []);
  const callsProgram = (line: string): boolean =>
    (splitChain(line) ?? [line]).some((part) => programArgs(part)[0] === program);
  const caller = findUninstalledPackages(repository, packages, files).find(({ scripts }) =>
    Object.values(scripts).some(callsProgram),
  );
  if (caller === undefined) return null;
  return {
    cause: `It needs ${program}, and the dependencies of ${pathInDirectory(caller.directory, 'package.json')} are not installed`,
    remedy: `Install them with ${dependenciesCommand(caller, packages, files)}`,
  };
}

/**
 * Detects a missing file that exists in the user's tree but is ignored by git, and so is absent
 * from a fresh checkout.
 */
async function ignoredFile(
  clues: readonly string[],
  { ignored }: CheckEnvironment,
): Promise<Cause | null> {
  // The path of the shell that reports the error, as in `/bin/sh: 1: tsc: not found`, is not what
  // is missing.
  const missing = clues
    .filter((line) => MISSING.test(line))
    .map((line) => line.replace(/^\S*\/(?:(?:ba|da)?sh|env): /, ''));
  if (missing.length === 0) return null;
  const isNamed = (path: string, line: string): boolean => {
    if (path.endsWith('/')) {
      return mentions(line, `${basename(path)}/`) || line.includes(`'${path.slice(0, -1)}'`);
    }
    // An import statement omits the file extension.
    const stem = basename(path, extname(path));
    const isImport =
      /module|import/i.test(line) &&
      ['/', '.', "'"].some((before) => line.includes(`${before}${stem}'`));
    return mentions(line, basename(path)) || isImport;
  };
  const path = (await ignored()).find((one) => missing.some((line) => isNamed(one, line)));
  if (path === undefined) return null;
  const copy = ignoredFileCause(path, `It needs ${path}`);
  // Do not suggest copying build output, because the checks would then test that old output instead
  // of the changed code.
  const isOutput =
    /(?:^|\/)(?:dist|distribution|build|lib|out|esm|cjs|bin)\/$|\.(?:so|node|wasm)$/.test(path);
  return isOutput
    ? { ...copy, remedy: `Create it with setup: in skein.yaml, which runs in every checkout` }
    : copy;
}

function ignoredFileCause(path: string, need: string): Cause {
  const pattern = path.endsWith('/') ? `'${path}**'` : /^[\w./-]+$/.test(path) ? path : `'${path}'`;
  return {
    cause: `${need}, which git ignores, so a fresh checkout does not have it`,
    remedy: `Copy it into every checkout with --sandbox-file ${pattern}, or create it with setup: in skein.yaml`,
  };
}

/** Detects a file that the check could not open but this process can. */
async function hiddenFile(
  clues: readonly string[],
  { sandbox }: CheckEnvironment,
): Promise<Cause | null> {
  if (sandbox !== 'full') return null;
  const opened =
    /(?:ENOENT|EACCES): [a-z ]+, \w+ '(\/[^']+)'|(?:No such file or directory|Permission denied): '(\/[^']+)'|(\/[^\s:'"]+)['"]?: (?:[Nn]o such file|[Pp]ermission denied)/;
  for (const line of clues) {
    const path = opened.exec(line)?.slice(1).join('');
    const isReadable =
      path !== undefined &&
      (await access(path, constants.R_OK).then(
        () => true,
        () => false,
      ));
    if (isReadable && !/^\/(?:proc|sys|dev|usr|etc)\//.test(path)) {
      return {
        cause: `It reads ${path}, which the sandbox hides`,
        remedy: `Allow it with --sandbox-read ${path}, or sandbox.read in skein.yaml`,
      };
    }
  }
  return null;
}

export function isServiceVariable(name: string): boolean {
  return /^(?:TEST_)?(?:DATABASE|DB|POSTGRES|PG|MYSQL|REDIS)/.test(name);
}

/** Detects an unset variable that the user's environment or a git-ignored `.env` file defines. */
async function missingVariable(
  clues: readonly string[],
  { withheld, ignored, repository }: CheckEnvironment,
): Promise<Cause | null> {
  const named = new Set(clues.flatMap((line) => unsetVariable(line) ?? []));
  if (named.size === 0) return null;
  const name = withheld.find((one) => named.has(one));
  if (name !== undefined) {
    const remedy = isServiceVariable(name)
      ? `${offerPrivate(name)}. To use yours instead, add --pass-env ${name}: ${WRITES_TO_IT}`
      : `Pass it with --pass-env ${name}`;
    return { cause: `It reads the variable ${name}, which checks do not get`, remedy };
  }
  for (const path of (await ignored()).filter((one) => /^\.env(?:\.|$)/.test(basename(one)))) {
    const text = await readFile(join(repository, path), 'utf8').catch(() => '');
    const defined = [...text.matchAll(/^(?:export\s+)?(\w+)\s*=/gm)].find((match) =>
      named.has(match[1]!),
    );
    if (defined !== undefined) return ignoredFileCause(path, `It needs ${defined[1]} from ${path}`);
  }
  return null;
}

/**
 * Extracts the absolute paths in the clues. They are all outside the checkout, because paths inside
 * it were made relative when the output was parsed.
 */
function absolutePaths(clues: readonly string[]): string[] {
  const found = clues.flatMap((line) => [
    ...line.matchAll(/['"‘](\/[^'"’]+)['"’]|(?<=\s)(\/[^\s:'",]+)/g),
  ]);
  return found.map((match) => match.slice(1).join('')).filter((path) => isAbsolute(path));
}

/**
 * Whether the line contains `name` as a whole path component. For example, `process.env` does not
 * mention `.env`.
 */
function mentions(line: string, name: string): boolean {
  const escaped = escapeRegExp(name);
  return new RegExp(`(?<![\\w.-])${escaped}${name.endsWith('/') ? '' : '(?![\\w-]|\\.\\w)'}`).test(
    line,
  );
}
