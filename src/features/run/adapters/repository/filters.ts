/**
 * The user's git filters (Git LFS, git-crypt, any `filter.<name>`), applied to private checkouts. The commands come from the user's
 * configuration alone and run in the user's working tree, where their keys are and where no agent can replace a script. Git LFS
 * reads and writes the user's local store and never the network.
 */
import { closeSync, existsSync, lstatSync, openSync, readFileSync, readSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { singleQuoted } from '../../../../core/kernel/shell-quote.ts';
import { git, type GitIo, gitOk, type GitOptions, type Repository } from './git.ts';

type Driver = Partial<Record<'clean' | 'smudge' | 'process' | 'required', string>>;

/** How the user's git converts between working files and objects, besides what `.gitattributes` files say. */
export interface Conversions {
  readonly drivers: ReadonlyMap<string, Driver>;
  /** Line ending settings and the global attributes file, as `-c` values. */
  readonly settings: readonly string[];
  /** The text of `.git/info/attributes`. */
  readonly attributes: string;
  /** Whether that file or the global one assigns a filter. */
  readonly assignsFilters: boolean;
  readonly lfsStore: string;
}

const KEYS = '^(filter\\..*\\.(clean|smudge|process|required)|lfs\\.storage|core\\.(autocrlf|eol|attributesfile))$';
const POINTER_START = 'version https://git-lfs.github.com/spec/';
const POINTER = /^version \S+\n(?:ext-.*\n)*oid sha256:([0-9a-f]{64})\nsize \d+\n$/;
const POINTER_BYTES_MAX = 1024; // by the Git LFS specification
/** What `git.ts` sets to keep the user's repository and configuration out; a filter needs both. */
const PRIVATE =
  'GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE GIT_OBJECT_DIRECTORY GIT_CONFIG_GLOBAL GIT_CONFIG_SYSTEM GIT_CONFIG_PARAMETERS ' +
  'GIT_ATTR_NOSYSTEM GIT_LITERAL_PATHSPECS GIT_PREFIX';

/** A `Repository` is replaced when its configuration file changes. */
const configured = new WeakMap<Repository, ReadonlyMap<string, string>>();

export async function conversionsOf(io: GitIo, repository: Repository): Promise<Conversions> {
  let values = configured.get(repository);
  if (values === undefined) {
    const { out } = await git(io, ['config', '-z', '--get-regexp', KEYS], { cwd: repository.top, asUser: true });
    const pairs = [...out.matchAll(/([^\0\n]+)(?:\n([^\0]*))?\0/g)].map(([, key, value = 'true']) => [key!, value] as const);
    configured.set(repository, (values = new Map(pairs)));
  }
  const drivers = new Map<string, Driver>();
  for (const [key, value] of values) {
    const [, name, part] = /^filter\.(.*)\.(\w+)$/.exec(key) ?? [];
    if (name !== undefined && value !== '') drivers.set(name, { ...drivers.get(name), [part!]: value });
  }
  for (const [name, { clean, smudge, process }] of drivers) if ((clean ?? smudge ?? process) === undefined) drivers.delete(name);
  const usual = join(process.env.XDG_CONFIG_HOME || join(homedir(), '.config'), 'git', 'attributes');
  const globalFile = resolve(repository.top, values.get('core.attributesfile')?.replace(/^~(?=\/)/, homedir()) ?? usual);
  const global = textOf(globalFile);
  const attributes = textOf(join(repository.commonDir, 'info', 'attributes'));
  const lineEndings = ['core.autocrlf', 'core.eol'].flatMap((key) => (values.has(key) ? [`${key}=${values.get(key)}`] : []));
  return {
    drivers,
    settings: [...lineEndings, ...(global === '' ? [] : [`core.attributesFile=${globalFile}`])],
    attributes,
    assignsFilters: namesFilter(global) || namesFilter(attributes),
    lfsStore: resolve(repository.commonDir, values.get('lfs.storage') || 'lfs'),
  };
}

export const namesFilter = (attributes: string): boolean => attributes.includes('filter=');

/** The filter of each path that has one, by the `.gitattributes` files in `options.index`. */
export async function filtersOf(io: GitIo, options: GitOptions, paths: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const stdin = paths.map((path) => `${path}\0`).join('');
  const parts = (await gitOk(io, ['check-attr', '--cached', '--stdin', '-z', 'filter'], { ...options, stdin })).split('\0');
  const filters = new Map<string, string>();
  for (let at = 0; at + 2 < parts.length; at += 3)
    if (!['unspecified', 'unset', 'set'].includes(parts[at + 2]!)) filters.set(parts[at]!, parts[at + 2]!);
  return filters;
}

/** Options under which git runs the named filters. A failing clean filter is always an error: git would store the file as it is. */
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
    const commands = commandsOf(repository, driver).map(([part, command]) => `filter.${name}.${part}=${command}`);
    return [...commands, `filter.${name}.required=${required}`];
  });
  const lfs = [`lfs.storage=${conversions.lfsStore}`, 'lfs.url=file:///dev/null', 'lfs.fetchinclude=', 'lfs.fetchexclude='];
  return { ...options, config: [...(options.config ?? []), ...config, ...lfs], userEnvironment: true };
}

/** Configuration for a checkout's own git, so that `git status` and `git diff` there compare converted content. */
export function filterSections(repository: Repository, conversions: Conversions, names: Iterable<string>): string {
  return [...new Set(names)]
    .flatMap((name) => [
      `[filter ${quoted(name)}]\n`,
      ...commandsOf(repository, conversions.drivers.get(name) ?? {}).map(([part, command]) => `\t${part} = ${quoted(command)}\n`),
    ])
    .join('');
}

/** A line for an attributes file that gives exactly this path the filter, or none. */
export function attributeLine(path: string, filter: string | undefined): string {
  return `${quoted(`/${path.replaceAll(/[\\*?[\]]/g, '\\$&')}`)} ${filter === undefined ? '!filter' : `filter=${filter}`}\n`;
}

/** Whether the file is, or begins like, a Git LFS pointer whose content is not in the local store. */
export function lacksLfsContent(conversions: Conversions, filter: string, file: string): boolean {
  if (!isLfs(conversions.drivers.get(filter) ?? {})) return false;
  const start = startOf(file);
  if (!start.startsWith(POINTER_START)) return false;
  const oid = POINTER.exec(start)?.[1];
  return oid === undefined || !existsSync(join(conversions.lfsStore, 'objects', oid.slice(0, 2), oid.slice(2, 4), oid));
}

/** Why files with this filter cannot be changed, and the remedy. */
export function notConfigured(filter: string): string {
  const remedy =
    filter === 'lfs'
      ? 'run `git lfs install`'
      : filter.startsWith('git-crypt')
        ? 'run `git-crypt unlock`'
        : `set \`git config filter.${filter}.clean\``;
  return `the git filter "${filter}" is not configured in this repository; ${remedy}`;
}

const isLfs = (driver: Driver): boolean => /\bgit[- ]lfs(?:\.exe)?["']? /.test(driver.process ?? driver.clean ?? '');

function commandsOf(repository: Repository, driver: Driver): readonly (readonly [part: string, command: string])[] {
  const exports = ['GIT_CONFIG_GLOBAL', 'GIT_CONFIG_SYSTEM', 'GIT_CONFIG_NOSYSTEM'].flatMap((name) => {
    const value = process.env[name];
    return value === undefined ? [] : [`export ${name}=${singleQuoted(value)}; `];
  });
  const enter = `cd ${singleQuoted(repository.top)} || exit; unset ${PRIVATE}; ${exports.join('')}`;
  return (['clean', 'smudge', 'process'] as const).flatMap((part) => {
    const command = driver[part];
    if (command === undefined) return [];
    // Git LFS stays in the checkout: it takes the length of its input from the file of that name in the current directory.
    if (isLfs(driver)) return [[part, command.replace(/ --skip\b/, '')] as const];
    return [[part, `${part === 'process' ? enter : enter.replaceAll('%', '%%')}${command}`] as const];
  });
}

/** In double quotes, as configuration and attributes files read them. */
export const quoted = (text: string): string => `"${text.replaceAll(/["\\]/g, '\\$&').replaceAll('\n', '\\n')}"`;

function textOf(path: string): string {
  return statSync(path, { throwIfNoEntry: false })?.isFile() === true ? readFileSync(path, 'utf8') : '';
}

function startOf(path: string): string {
  if (!lstatSync(path).isFile()) return '';
  const file = openSync(path, 'r');
  try {
    const bytes = Buffer.alloc(POINTER_BYTES_MAX);
    return bytes.toString('latin1', 0, readSync(file, bytes));
  } finally {
    closeSync(file);
  }
}
