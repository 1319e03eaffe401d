/**
 * Opens the ticket tracker and the forge (such as GitHub) that a repository's `skein.yaml` names
 * for `skein watch`, and hides their tokens from other programs.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { decodeText } from '../../core/kernel/decode-text.ts';
import { sha256Hex } from '../../core/kernel/index.ts';
import {
  type AccessNeeds,
  type AccessReport,
  FORGE_SECRET_VARIABLES,
  ForgeError,
  openForge,
  openLinear,
  type ServiceClient,
} from '../../features/runs/forges/index.ts';
import type { SkeinFile } from '../../features/runs/config/index.ts';
import { asUser, tokenFiles } from '../../features/runs/index.ts';
import { ProblemError } from '../../platform/problem.ts';
import type { Runs } from '../repo/index.ts';
import { FILE_AUTHOR, type TaskFileOptions, taskFileTracker } from './task-file-tracker.ts';
import type { WatchOptions } from './watch-fleet.ts';

type Environment = Readonly<Record<string, string | undefined>>;

export interface WatchSources extends Pick<
  WatchOptions,
  'tickets' | 'forge' | 'people' | 'base' | 'remote'
> {
  /** The API clients in use: the forge's, and Linear's if the tickets come from there. */
  readonly clients: readonly ServiceClient[];
  /** A description of where the tickets come from. */
  readonly origin: string;
  /** A fleet name that is the same for every clone of the repository. */
  readonly name: string;
  /** What will not work with these tokens and settings, for the log. */
  readonly warnings: readonly string[];
}

const EXAMPLE = 'add to skein.yaml, for example:  forge: github  and  watch: { people: [octocat] }';
const LINEAR = /^linear:(.+)$/;
const TOKEN_CHARS_MIN = 16; // a shorter token could occur in another variable by chance

/**
 * Opens the sources. Throws `ProblemError` for invalid settings, a rejected token or a missing
 * permission, but not for a service that is down.
 */
export async function openWatchSources(
  { repository, home }: Runs,
  file: SkeinFile,
  env: Environment,
  isClustered: boolean,
  taskFile: TaskFileOptions = {},
): Promise<WatchSources> {
  const { forge: kind, watch = {} } = file;
  const { tickets: source, merge = false } = watch;
  const { label, people } = readSteering(file, join(repository, 'skein.yaml'));
  const linearTeam = LINEAR.exec(source ?? '')?.[1];
  const isFile = source !== undefined && linearTeam === undefined;
  const configError = (what: string, next: string): Error =>
    new ProblemError({ kind: 'missing', what: `${join(repository, 'skein.yaml')}: ${what}`, next });
  if (isFile && isClustered) {
    throw configError(
      'a cluster cannot take tickets from a file, which only one node has',
      'remove --store',
    );
  }
  if (isFile && !existsSync(resolve(repository, source))) {
    throw configError(`there is no task file ${source}`, 'correct "watch.tickets"');
  }
  if (!isFile && (taskFile.readAs ?? taskFile.columns ?? taskFile.statuses) !== undefined) {
    taskFile.onNote?.(
      '--read-as, --column and --read-status have no effect, because the tickets do not come from a task file',
    );
  }
  // Agents must not read token files. The sandbox hides the whole directory of each. `directory` is
  // null for a file whose directory cannot be hidden. A path that does not exist is not quoted,
  // because it may be a secret in the wrong variable.
  const exposed = tokenFiles(env, repository).find(({ directory }) => directory === null);
  if (exposed !== undefined) {
    throw new ProblemError({
      kind: 'policy',
      what: `the sandbox cannot hide the directory of ${existsSync(exposed.file) ? exposed.file : 'a token file that does not exist'}`,
      next: 'move the file to a directory of its own',
    });
  }

  const git = async (...args: string[]): Promise<string> =>
    (await asUser(repository, ['git', ...args])).stdout.toString().trim();
  const remotes = (await git('remote')).split('\n').filter((line) => line !== '');
  const remoteName =
    remotes.length === 1 ? remotes[0] : remotes.find((candidate) => candidate === 'origin');
  if (kind !== undefined && remoteName === undefined) {
    throw new ProblemError({
      kind: 'missing',
      what: `${repository} has no remote "origin"`,
      next: 'git remote add origin URL',
    });
  }
  const remoteUrl =
    remoteName === undefined ? repository : await git('remote', 'get-url', '--', remoteName);
  // Without a forge, nothing leaves the machine: the branches are local.
  const remote = kind === undefined ? '.' : remoteName!;
  const remoteHead =
    kind === undefined ? '' : await git('symbolic-ref', '--short', `refs/remotes/${remote}/HEAD`);
  const base =
    watch.base ?? (remoteHead.slice(remote.length + 1) || (await git('branch', '--show-current')));
  if (base === '') throw configError('no branch is checked out', 'name one with "watch.base"');

  const forge = kind === undefined ? undefined : await openForge({ kind, remoteUrl, env });
  const linear =
    linearTeam === undefined ? undefined : await openLinear({ team: linearTeam, label, env });
  const clients = [forge, linear].filter((client) => client !== undefined);
  const needs = {
    merge: merge !== false,
    base,
    people: people.flatMap((person) => (person === FILE_AUTHOR ? [] : person.toLowerCase())),
  };
  const warnings = [
    ...(forge === undefined
      ? []
      : await checkToken(kind!, forge, { ...needs, tickets: source === undefined })),
    ...(linear === undefined
      ? []
      : await checkToken('linear', linear, { ...needs, tickets: true, merge: false })),
  ];
  // Used only if the tickets come from a task file, to record which ones are done.
  const doneFile = join(home, 'watch', `merged-${sha256Hex(source ?? '').slice(0, 12)}`);
  // The last two segments of the remote's URL, such as `owner/repository`.
  const repositoryPath = remoteUrl
    .toLowerCase()
    .replace(/(\.git)?\/*$/, '')
    .split(/[/:]/)
    .slice(-2)
    .join('/');
  return {
    tickets: isFile
      ? taskFileTracker(resolve(repository, source), doneFile, { ...taskFile, shown: source })
      : (linear ?? forge!.tickets(label)),
    ...(forge === undefined ? {} : { forge }),
    people,
    base,
    remote,
    clients,
    warnings,
    origin: isFile
      ? source
      : `the tickets labelled "${label}" on ${linearTeam === undefined ? kind : 'linear'}`,
    name: `watch-${basename(repositoryPath)
      .replaceAll(/[^a-z0-9]+/g, '-')
      .slice(0, 32)}-${sha256Hex(repositoryPath).slice(0, 6)}`,
  };
}

/**
 * The label that starts work, and who may steer it. Throws `ProblemError`, with the file's `name`,
 * for inconsistent settings.
 */
export function readSteering(
  { forge, watch = {} }: SkeinFile,
  name: string,
): { label: string; people: string[] } {
  const { tickets, merge = false } = watch;
  // A pasted value can look right and yet match nothing, because of a non-breaking space, another
  // Unicode form or a leading `@`.
  const label = (watch.label ?? 'skein').normalize('NFC').replaceAll('\u00A0', ' ');
  const people = (watch.people ?? []).map((person) => person.replace(/^@(?=.)/, ''));
  const isFile = tickets !== undefined && !LINEAR.test(tickets);
  const configError = (what: string): Error =>
    new ProblemError({ kind: 'missing', what: `${name}: ${what}`, next: EXAMPLE });
  if (forge === undefined && tickets === undefined) {
    throw configError('neither "forge" nor "watch.tickets" says where tickets come from');
  }
  if (forge === undefined && merge !== false) throw configError('"watch.merge" needs a "forge"');
  if (people.length === 0 && (forge !== undefined || !isFile)) {
    throw configError('"watch.people" names nobody who may steer work');
  }
  return { label, people: isFile ? [...people, FILE_AUTHOR] : people };
}

/**
 * Throws if the service rejects the token or names a permission that it lacks. Returns the
 * warnings.
 */
async function checkToken(
  service: string,
  client: ServiceClient,
  needs: AccessNeeds,
): Promise<readonly string[]> {
  const unchecked = (error: unknown): AccessReport => {
    if (!(error instanceof ForgeError)) throw error;
    return {
      missing: [],
      warnings: [`the permissions of the token for ${service} were not checked: ${error.message}`],
    };
  };
  const report = await client.checkAccess?.(needs).catch(unchecked);
  if (report !== undefined && report.missing.length > 0) {
    throw new ProblemError({
      kind: 'missing',
      what: `the token for ${service} lacks: ${report.missing.join(', ')}`,
      next: 'grant that, or use another token',
    });
  }
  await client.account().catch((error: unknown) => {
    if (!(error instanceof ForgeError)) throw error;
    if (error.code === 'token' || error.code === 'refused') {
      throw new ProblemError({ kind: 'missing', what: error.message, next: 'check the token' });
    }
  });
  return report?.warnings ?? [];
}

/**
 * Deletes the tokens from the environment once the clients have them, so that no setting can pass
 * one to an agent. Any other variable that contains a token or a line of a private key is deleted
 * too, and the names of those are returned. Variables that name token files stay, because the
 * sandbox uses them to hide those files.
 */
export function removeTokens(env: Record<string, string | undefined>): string[] {
  const names = FORGE_SECRET_VARIABLES.filter((name) => !name.endsWith('_FILE'));
  const tokens = FORGE_SECRET_VARIABLES.flatMap((name) =>
    (names.includes(name) ? (env[name] ?? '') : readSecret(env[name])).split(/\s+/),
  ).filter(({ length }) => length >= TOKEN_CHARS_MIN);
  const copies = Object.keys(env).filter(
    (name) => !names.includes(name) && tokens.some((token) => env[name]?.includes(token)),
  );
  for (const name of [...names, ...copies]) delete env[name];
  return copies;
}

/** The text of a token file. A file that cannot be read is one that no client uses. */
function readSecret(file: string | undefined): string {
  try {
    return file !== undefined && statSync(file).isFile()
      ? decodeText(readFileSync(file), file)
      : '';
  } catch {
    return '';
  }
}
