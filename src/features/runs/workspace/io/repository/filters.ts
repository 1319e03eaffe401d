/**
 * Applies the user's git filters (Git LFS, git-crypt, any `filter.<name>`) to private checkouts.
 * The filter commands come only from the user's configuration. They run in the user's working tree,
 * which has the user's keys and where an agent cannot replace a script. Git LFS uses the user's
 * local store and never the network.
 */
import {
  closeSync,
  existsSync,
  lstatSync,
  openSync,
  readFileSync,
  readSync,
  statSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { git, type GitIo, gitOk, type GitOptions, type Repository } from './git.ts';

/**
 * The settings of one filter. `smudge` converts a blob to a working file, `clean` converts it back,
 * and `process` is a long-running command that does both.
 */
type Driver = Partial<Record<'clean' | 'smudge' | 'process' | 'required', string>>;

/**
 * The user's settings for converting between working files and blobs, apart from `.gitattributes`
 * files.
 */
export interface Conversions {
  readonly drivers: ReadonlyMap<string, Driver>;
  /** Line ending settings and the global attributes file, as `-c` values. */
  readonly settings: readonly string[];
  /** The text of `.git/info/attributes`. */
  readonly attributes: string;
  /** Whether `.git/info/attributes` or the global attributes file assigns a filter. */
  readonly assignsFilters: boolean;
  readonly lfsStore: string;
}

const KEYS =
  '^(filter\\..*\\.(clean|smudge|process|required)|lfs\\.storage|core\\.(autocrlf|eol|attributesfile|excludesfile|sparsecheckout)|extensions\\.partialclone|remote\\..*\\.promisor)$';
/** Git LFS commits a small "pointer" file in place of the content. */
const POINTER_START = 'version https://git-lfs.github.com/spec/';
const POINTER = /^version \S+\n(?:ext-.*\n)*oid sha256:([0-9a-f]{64})\nsize \d+\n$/;
const POINTER_BYTES_MAX = 1024; // by the Git LFS specification
/**
 * Variables that `git.ts` sets to isolate git from the user's repository and configuration. A
 * filter needs that repository and configuration, so these variables are unset for it.
 */
const ISOLATION_VARIABLES =
  'GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE GIT_OBJECT_DIRECTORY GIT_CONFIG_GLOBAL GIT_CONFIG_SYSTEM GIT_CONFIG_PARAMETERS ' +
  'GIT_ATTR_NOSYSTEM GIT_LITERAL_PATHSPECS GIT_PREFIX';

/**
 * Cached until the next run starts, or until the repository's config file changes, which creates a
 * new `Repository` object.
 */
const configured = new WeakMap<Repository, ReadonlyMap<string, string>>();

/** Reads the user's current settings that affect a checkout. */
export async function readCheckoutSettings(
  io: GitIo,
  repository: Repository,
): Promise<ReadonlyMap<string, string>> {
  const { out } = await git(io, ['config', '-z', '--get-regexp', KEYS], {
    cwd: repository.top,
    asUser: true,
  });
  const values = new Map<string, string>();
  for (const [, key = '', value = 'true'] of out.matchAll(/([^\0\n]+)(?:\n([^\0]*))?\0/g)) {
    values.set(key, value);
  }
  configured.set(repository, values);
  return values;
}

export async function readConversions(io: GitIo, repository: Repository): Promise<Conversions> {
  const values = configured.get(repository) ?? (await readCheckoutSettings(io, repository));
  const drivers = new Map<string, Driver>();
  for (const [key, value] of values) {
    const [, name, part] = /^filter\.(.*)\.(\w+)$/.exec(key) ?? [];
    if (name === undefined || part === undefined || value === '') continue;
    drivers.set(name, { ...drivers.get(name), [part]: value });
  }
  for (const [name, { clean, smudge, process }] of drivers) {
    if ((clean ?? smudge ?? process) === undefined) drivers.delete(name);
  }

  const globalFile = await globalFilePath(io, repository, 'core.attributesfile', 'attributes');
  const global = readFileIfPresent(globalFile);
  const attributes = readFileIfPresent(join(repository.commonDir, 'info', 'attributes'));
  const settings = ['core.autocrlf', 'core.eol']
    .filter((key) => values.has(key))
    .map((key) => `${key}=${values.get(key)}`);
  if (global !== '') settings.push(`core.attributesFile=${globalFile}`);

  return {
    drivers,
    settings,
    attributes,
    assignsFilters: mentionsFilter(global) || mentionsFilter(attributes),
    lfsStore: resolve(repository.commonDir, values.get('lfs.storage') || 'lfs'),
  };
}

/** Returns the text of the user's global ignore file, or '' if there is none. */
export async function readGlobalIgnoreRules(io: GitIo, repository: Repository): Promise<string> {
  return readFileIfPresent(await globalFilePath(io, repository, 'core.excludesfile', 'ignore'));
}

/**
 * Returns the path that the setting `key` names, or else that of the file `name` in the user's git
 * configuration directory.
 */
async function globalFilePath(
  io: GitIo,
  repository: Repository,
  key: string,
  name: string,
): Promise<string> {
  const values = configured.get(repository) ?? (await readCheckoutSettings(io, repository));
  const value = values.get(key)?.replace(/^~(?=\/)/, homedir());
  if (value === undefined) {
    return join(process.env.XDG_CONFIG_HOME || join(homedir(), '.config'), 'git', name);
  }
  if (!/^(?:~|%\(prefix\))/.test(value)) return resolve(repository.top, value);
  // Only git can expand `~user` and `%(prefix)`.
  const { out } = await git(io, ['config', '--type=path', key], {
    cwd: repository.top,
    asUser: true,
  });
  return out.trimEnd();
}

export const mentionsFilter = (attributes: string): boolean => attributes.includes('filter=');

/**
 * Maps each path that has a filter to the filter's name. The `.gitattributes` files are read from
 * the git index, not from disk.
 */
export async function filtersByPath(
  io: GitIo,
  options: GitOptions,
  paths: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const stdin = paths.map((path) => `${path}\0`).join('');
  const command = ['check-attr', '--cached', '--stdin', '-z', 'filter'];
  const fields = (await gitOk(io, command, { ...options, stdin })).split('\0');

  // Each record has three fields: the path, the attribute's name and its value.
  const filters = new Map<string, string>();
  for (let at = 0; at + 2 < fields.length; at += 3) {
    const path = fields[at]!;
    const value = fields[at + 2]!;
    if (!['unspecified', 'unset', 'set'].includes(value)) filters.set(path, value);
  }
  return filters;
}

/**
 * Returns git options that enable the named filters. Clean filters are always marked as required,
 * because after a failure git would otherwise store the unfiltered file.
 */
export function withFilters(
  options: GitOptions,
  repository: Repository,
  conversions: Conversions,
  names: Iterable<string>,
  direction: 'clean' | 'smudge',
): GitOptions {
  const config = [...new Set(names)].flatMap((name) => {
    const driver = conversions.drivers.get(name) ?? {};
    const applies = (driver[direction] ?? driver.process) !== undefined;
    const required = direction === 'clean' && applies ? 'true' : (driver.required ?? 'false');
    const commands = filterCommands(repository, driver).map(
      ([part, command]) => `filter.${name}.${part}=${command}`,
    );
    return [...commands, `filter.${name}.required=${required}`];
  });

  // Use the user's LFS store. The dummy URL keeps Git LFS from downloading.
  const lfs = [
    `lfs.storage=${conversions.lfsStore}`,
    'lfs.url=file:///dev/null',
    'lfs.fetchinclude=',
    'lfs.fetchexclude=',
  ];
  return {
    ...options,
    config: [...(options.config ?? []), ...config, ...lfs],
    userEnvironment: true,
  };
}

/**
 * Returns config sections for a checkout's own `.git`, so that `git status` and `git diff` there
 * compare converted content.
 */
export function filterSections(
  repository: Repository,
  conversions: Conversions,
  names: Iterable<string>,
): string {
  let text = '';
  for (const name of new Set(names)) {
    text += `[filter ${quoteGitValue(name)}]\n`;
    for (const [part, command] of filterCommands(repository, conversions.drivers.get(name) ?? {})) {
      text += `\t${part} = ${quoteGitValue(command)}\n`;
    }
  }
  return text;
}

/**
 * Returns an attributes line that sets the filter of exactly this path, or unsets it if `filter` is
 * undefined.
 */
export function attributeLine(path: string, filter: string | undefined): string {
  const pattern = `/${path.replaceAll(/[\\*?[\]]/g, '\\$&')}`;
  const attribute = filter === undefined ? '!filter' : `filter=${filter}`;
  return `${quoteGitValue(pattern)} ${attribute}\n`;
}

/**
 * Whether the file is a Git LFS pointer whose content is not in the local store. A malformed
 * pointer counts too.
 */
export function lacksLfsContent(conversions: Conversions, filter: string, file: string): boolean {
  if (!isLfs(conversions.drivers.get(filter) ?? {})) return false;
  const start = readFileStart(file);
  if (!start.startsWith(POINTER_START)) return false;
  const oid = POINTER.exec(start)?.[1];
  if (oid === undefined) return true;
  return !existsSync(join(conversions.lfsStore, 'objects', oid.slice(0, 2), oid.slice(2, 4), oid));
}

/**
 * Returns the error message, with a fix, for a filter that is assigned to files but not configured.
 */
export function unconfiguredFilterMessage(filter: string): string {
  let remedy = `set \`git config filter.${filter}.clean\``;
  if (filter === 'lfs') remedy = 'run `git lfs install`';
  else if (filter.startsWith('git-crypt')) remedy = 'run `git-crypt unlock`';
  return `the git filter "${filter}" is not configured in this repository; ${remedy}`;
}

const isLfs = (driver: Driver): boolean =>
  /\bgit[- ]lfs(?:\.exe)?["']? /.test(driver.process ?? driver.clean ?? '');

/**
 * Returns the filter's commands, each prefixed with shell code that enters the user's working tree
 * and restores the user's git environment. Git expands `%` in `clean` and `smudge` commands, so the
 * prefix escapes it there.
 */
function filterCommands(
  repository: Repository,
  driver: Driver,
): readonly (readonly [part: string, command: string])[] {
  let enter = `cd ${singleQuoted(repository.top)} || exit; unset ${ISOLATION_VARIABLES}; `;
  for (const name of ['GIT_CONFIG_GLOBAL', 'GIT_CONFIG_SYSTEM', 'GIT_CONFIG_NOSYSTEM']) {
    const value = process.env[name];
    if (value !== undefined) enter += `export ${name}=${singleQuoted(value)}; `;
  }

  return (['clean', 'smudge', 'process'] as const).flatMap((part) => {
    const command = driver[part];
    if (command === undefined) return [];
    // Git LFS gets no prefix and stays in the checkout, because it reads the size of its input from
    // the file in the current directory. `--skip` is removed, since it would leave pointers in
    // place of the content.
    if (isLfs(driver)) return [[part, command.replace(/ --skip\b/, '')] as const];
    const prefix = part === 'process' ? enter : enter.replaceAll('%', '%%');
    return [[part, prefix + command] as const];
  });
}

/** Quotes a value for a git config or attributes file. */
export const quoteGitValue = (text: string): string =>
  `"${text.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;

/** Like git, treats a file that cannot be read as empty. */
export function readFileIfPresent(path: string): string {
  try {
    return statSync(path).isFile() ? readFileSync(path, 'utf8') : '';
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) {
      return '';
    }
    throw error;
  }
}

function readFileStart(path: string): string {
  if (!lstatSync(path).isFile()) return '';
  const file = openSync(path, 'r');
  try {
    const bytes = Buffer.alloc(POINTER_BYTES_MAX);
    return bytes.toString('latin1', 0, readSync(file, bytes));
  } finally {
    closeSync(file);
  }
}
