/**
 * Snapshots the parts of the user's repository that an unsandboxed agent could tamper with, so that
 * they can be compared before and after an attempt. This detects changes but does not prevent them.
 * The user may keep working meanwhile, so changes to their index, HEAD and checked-out branch are
 * reported separately.
 */
import { createHash } from 'node:crypto';
import { lstat, readdir, readFile } from 'node:fs/promises';
import { isAbsolute, join, resolve } from 'node:path';
import { isFinderFile } from '../../../../../runtime/embedded/paths.ts';
import { git, type GitIo, repositoryAt } from './git.ts';

export interface Fingerprint {
  /** Maps each ref to its object id, or a symbolic ref to its target. */
  readonly refs: Readonly<Record<string, string>>;
  /**
   * Maps a file name, such as `config`, `hooks/pre-commit` or `info/exclude`, to its mode and hash.
   */
  readonly files: Readonly<Record<string, string>>;
  /**
   * The content of HEAD in each working tree. The key is `.` for the main working tree, and
   * `worktrees/<name>` for a linked one.
   */
  readonly heads: Readonly<Record<string, string>>;
  /** The mode and hash of each working tree's index file, with the same keys as `heads`. */
  readonly indexes: Readonly<Record<string, string>>;
  /**
   * The latest lines of HEAD's reflog, `<old> <new> <who> <when>\t<message>`. The message names the
   * operation, such as commit or reset.
   */
  readonly headLog: readonly string[];
}

const HEAD_LOG_MAX = 200; // more commits than a person makes during one attempt
/**
 * Reflog messages of the user's ordinary work. A bare `update-ref` leaves no message, and `reset`
 * is deliberately not included.
 */
const ORDINARY_REFLOG_MESSAGE =
  /^(commit|merge|pull|rebase|cherry-pick|revert|am|checkout|switch)\b/;

async function hashFile(path: string): Promise<string | null> {
  const file = await lstat(path).catch(() => null);
  if (file === null || file.isDirectory()) return null;
  const bytes = await readFile(path).catch(() => Buffer.from('unreadable'));
  return `${(file.mode & 0o7777).toString(8)} ${createHash('sha256').update(bytes).digest('hex')}`;
}

/** Takes the snapshot of the repository whose root directory is `top`. */
export async function fingerprint(io: GitIo, top: string): Promise<Fingerprint> {
  const { commonDir, hooksPath } = await repositoryAt(io, top);
  const inside = { cwd: top, gitDir: commonDir };
  const listing = await git(
    io,
    ['for-each-ref', '--format=%(refname)%00%(objectname)%00%(symref)'],
    inside,
  );
  const refs: Record<string, string> = {};
  for (const line of listing.out.split('\n')) {
    const [name = '', object = '', symbolic = ''] = line.split('\0');
    if (name !== '') refs[name] = symbolic === '' ? object : `ref: ${symbolic}`;
  }
  const files: Record<string, string> = {};
  const recordFile = async (name: string, path: string): Promise<void> => {
    const hash = await hashFile(path);
    if (hash !== null) files[name] = hash;
  };
  const hookDirectories: [string, string][] = [['hooks', join(commonDir, 'hooks')]];
  if (hooksPath !== null) {
    hookDirectories.push([hooksPath, isAbsolute(hooksPath) ? hooksPath : resolve(top, hooksPath)]);
  }
  for (const [name, directory] of hookDirectories) {
    for (const hook of await listNames(directory)) {
      await recordFile(`${name}/${hook}`, join(directory, hook));
    }
  }
  for (const name of [
    'config',
    'info/exclude',
    'info/attributes',
    'objects/info/alternates',
    'shallow',
  ]) {
    await recordFile(name, join(commonDir, name));
  }
  await recordFile('stash', join(commonDir, 'logs', 'refs', 'stash'));
  const heads: Record<string, string> = {};
  const indexes: Record<string, string> = {};
  const headLog: string[] = [];
  const linked = (await listNames(join(commonDir, 'worktrees'))).map((name) =>
    join('worktrees', name),
  );
  for (const name of ['.', ...linked]) {
    const directory = join(commonDir, name);
    heads[name] = (await readFile(join(directory, 'HEAD'), 'utf8').catch(() => '')).trim();
    indexes[name] = (await hashFile(join(directory, 'index'))) ?? '';
    await recordFile(`${name}/config.worktree`, join(directory, 'config.worktree'));
    const log = await readFile(join(directory, 'logs', 'HEAD'), 'utf8').catch(() => '');
    headLog.push(...log.trimEnd().split('\n').slice(-HEAD_LOG_MAX));
  }
  return { refs, files, heads, indexes, headLog };
}

function changedKeys(
  before: Readonly<Record<string, string>>,
  after: Readonly<Record<string, string>>,
): readonly string[] {
  return [...new Set([...Object.keys(before), ...Object.keys(after)])]
    .filter((key) => before[key] !== after[key])
    .toSorted();
}

/**
 * Whether `ref` is a checked-out branch whose new tip is explained by a new entry of HEAD's reflog
 * with an ordinary message.
 */
function isOrdinaryRefChange(before: Fingerprint, after: Fingerprint, ref: string): boolean {
  const checkedOut = [...Object.values(before.heads), ...Object.values(after.heads)].includes(
    `ref: ${ref}`,
  );
  const newTip = after.refs[ref];
  if (!checkedOut || newTip === undefined) return false;
  return after.headLog.some((line) => {
    const isNew = !before.headLog.includes(line);
    return (
      isNew &&
      line.split(' ')[1] === newTip &&
      ORDINARY_REFLOG_MESSAGE.test(line.slice(line.indexOf('\t') + 1))
    );
  });
}

const describeChange = (was: string | undefined, is: string | undefined): string =>
  was === undefined ? 'was created' : is === undefined ? 'was deleted' : 'was changed';
const worktreeSuffix = (tree: string): string => (tree === '.' ? '' : ` of ${tree}`);

/**
 * Lists the changes that the user's ordinary work does not explain. `ownRefs` are the prefixes of
 * refs that Skein moves itself.
 */
export function compareFingerprints(
  before: Fingerprint,
  after: Fingerprint,
  ownRefs: readonly string[],
): readonly string[] {
  const changes: string[] = [];
  for (const ref of changedKeys(before.refs, after.refs)) {
    if (
      ref === 'refs/stash' ||
      ownRefs.some((own) => ref.startsWith(own)) ||
      isOrdinaryRefChange(before, after, ref)
    ) {
      continue;
    }
    changes.push(
      `${ref} ${describeChange(before.refs[ref], after.refs[ref])}: ${before.refs[ref] ?? 'nothing'} -> ${after.refs[ref] ?? 'nothing'}`,
    );
  }
  const stash =
    before.refs['refs/stash'] !== after.refs['refs/stash'] ||
    before.files['stash'] !== after.files['stash'];
  if (stash) {
    changes.push(`stash ${describeChange(before.refs['refs/stash'], after.refs['refs/stash'])}`);
  }
  for (const file of changedKeys(before.files, after.files)) {
    if (file !== 'stash') {
      changes.push(`${file} ${describeChange(before.files[file], after.files[file])}`);
    }
  }
  return changes;
}

/**
 * Lists the changes attributed to the user's own work. They are reported, but never blamed on an
 * agent.
 */
export function ordinaryChanges(before: Fingerprint, after: Fingerprint): readonly string[] {
  return [
    ...changedKeys(before.heads, after.heads).map(
      (name) => `HEAD${worktreeSuffix(name)} moved: ${before.heads[name]} -> ${after.heads[name]}`,
    ),
    ...changedKeys(before.indexes, after.indexes).map(
      (name) => `the index${worktreeSuffix(name)} changed`,
    ),
    ...changedKeys(before.refs, after.refs)
      .filter((ref) => isOrdinaryRefChange(before, after, ref))
      .map((ref) => `commits on ${ref}: ${before.refs[ref] ?? 'nothing'} -> ${after.refs[ref]}`),
  ];
}

async function listNames(directory: string): Promise<string[]> {
  return (await readdir(directory).catch(() => [])).filter((name) => !isFinderFile(name));
}
