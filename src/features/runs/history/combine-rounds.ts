/**
 * Builds a commit whose diff is the change of several rounds of a task, and nothing else. Its
 * objects go to a temporary directory: agents can read those of the repository, and must not see a
 * reproduction before it is committed.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import {
  git,
  gitFailure,
  gitOk,
  type GitOptions,
  repositoryAt,
} from '../workspace/io/repository/git.ts';
import { findTreeEntry } from '../workspace/io/repository/resolve-conflicts.ts';
import type { TreeEntry } from '../workspace/io/repository/trees.ts';
import { type FileEdit, separateOwnLines } from './own-lines.ts';

const io = { exec: direct };

export interface RoundChange {
  readonly commit: string;
  /** Set if `commit` resolves the merge of `incoming` into `onto`. */
  readonly merge?: {
    readonly onto: string;
    readonly incoming: string;
    readonly conflicts: readonly string[];
  };
  /** Tests that are not in `commit` yet. */
  readonly pending?: work.Reproduction;
}

export interface CombinedCommit {
  readonly commit: string;
  readonly objects: string;
  /** The files whose line numbers may differ from those in the last round's commit. */
  readonly shifted: readonly string[];
  /** The files of the `pending` tests. */
  readonly tests: readonly string[];
}

/** Null where there is no file. */
type Version = TreeEntry | null;
interface FileVersions {
  readonly before: Version;
  readonly after: Version;
}

/**
 * The commit exists only while `read` runs. Throws `ActivityError` if git fails, as when a round's
 * commit is gone.
 */
export async function withCombinedRounds<T>(
  { repository, run }: { readonly repository: string; readonly run: string },
  rounds: readonly RoundChange[],
  read: (combined: CombinedCommit) => Promise<T>,
): Promise<T> {
  const real = await repositoryAt(io, repository);
  const scratch = await mkdtemp(join(tmpdir(), 'skein-rounds-'));
  try {
    const objects = join(scratch, 'objects');
    await mkdir(join(objects, 'info'), { recursive: true });
    await writeFile(join(objects, 'info', 'alternates'), `${real.objects}\n`);
    const options = {
      cwd: scratch,
      gitDir: real.commonDir,
      objects,
      config: ['core.splitIndex=false', 'core.ignoreCase=false'],
    };
    const change = new OwnChange(options);
    for (const { commit, merge } of rounds) {
      await (merge === undefined ? change.addCommit(commit) : change.addMerge(commit, merge));
    }

    const { commit: last, pending } = rounds.at(-1)!;
    const tests =
      pending === undefined
        ? []
        : await change.addTests(last, pending, repositoryPlaces(repository).blobs(run));
    const commit = await change.commit();
    const shifted = (await change.listChanges('--diff-filter=d', last, commit)).keys();
    return await read({ commit, objects, shifted: [...shifted], tests });
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** For each file that the task has touched, a version without its lines and one with them. */
class OwnChange {
  readonly #options: GitOptions & { readonly objects: string };
  readonly #files = new Map<string, FileVersions>();

  constructor(options: GitOptions & { readonly objects: string }) {
    this.#options = options;
  }

  async addCommit(commit: string): Promise<void> {
    for (const [path, edit] of await this.listChanges(`${commit}^`, commit)) {
      await this.#add(path, edit);
    }
  }

  /** A resolved file is compared with what the merge would have given without the task. */
  async addMerge(
    commit: string,
    { onto, incoming, conflicts }: NonNullable<RoundChange['merge']>,
  ): Promise<void> {
    const base = await gitOk(io, ['merge-base', onto, incoming], this.#options);
    for (const path of new Set([
      ...conflicts,
      ...(await this.listChanges(`${commit}^`, commit)).keys(),
    ])) {
      const ours = await this.#find(onto, path);
      const { before: withoutTask } = await this.#add(path, { before: ours, after: ours });
      const before = await this.#mergeUnion(
        withoutTask,
        await this.#find(base, path),
        await this.#find(incoming, path),
      );
      this.#files.set(path, { before, after: await this.#find(commit, path) });
    }
  }

  /** Adds the tests as the landing queue will, and returns their paths. */
  async addTests(
    commit: string,
    tests: work.Reproduction,
    blobDirectory: string,
  ): Promise<string[]> {
    const { TreeEditor } = await import('../checks/io/index.ts');
    const { addReproduction } = await import('../verdict/reproduction/reproduction-tree.ts');
    const activity = {
      ...io,
      blobs: fileBlobs(blobDirectory),
      signal: new AbortController().signal,
      idempotencyKey: commit,
    };
    const site = { io: activity, options: this.#options, trees: new TreeEditor(io, this.#options) };
    const edits = await this.listChanges(commit, (await addReproduction(site, commit, tests)).tree);
    for (const [path, edit] of edits) await this.#add(path, edit);
    return [...edits.keys()];
  }

  async commit(): Promise<string> {
    const write = async (side: keyof FileVersions, ...parent: string[]): Promise<string> => {
      const options = { ...this.#options, index: join(this.#options.cwd, `${side}.index`) };
      const entries = [...this.#files].map(([path, { [side]: file }]) =>
        file === null ? '' : `${file.mode} ${file.sha}\t${path}\0`,
      );
      await gitOk(io, ['update-index', '-z', '--index-info'], {
        ...options,
        stdin: entries.join(''),
      });
      return gitOk(
        io,
        ['commit-tree', '-m', side, ...parent, await gitOk(io, ['write-tree'], options)],
        options,
      );
    };
    return write('after', '-p', await write('before'));
  }

  async listChanges(...range: string[]): Promise<Map<string, FileVersions>> {
    const listing = await gitOk(
      io,
      ['diff-tree', '-r', '-z', '--no-renames', ...range],
      this.#options,
    );
    const version = (mode = '', sha = ''): Version => (mode === '000000' ? null : { mode, sha });
    const rows = [...listing.matchAll(/:(\d+) (\d+) (\w+) (\w+) \w+\0([^\0]+)/g)];
    return new Map(
      rows.map((row) => [
        row[5]!,
        { before: version(row[1], row[3]), after: version(row[2], row[4]) },
      ]),
    );
  }

  async #add(path: string, edit: FileVersions): Promise<FileVersions> {
    const earlier = this.#files.get(path);
    const combined = earlier === undefined ? edit : await this.#combine(earlier, edit);
    this.#files.set(path, combined);
    return combined;
  }

  async #combine(earlier: FileVersions, edit: FileVersions): Promise<FileVersions> {
    const ends = { before: earlier.before, after: edit.after };
    if (earlier.after?.sha === edit.before?.sha) return ends;
    const texts = await this.#readTexts([earlier.before, earlier.after, edit.before, edit.after]);
    if (texts === null) return ends;

    const edits: FileEdit[] = [];
    for (const [at, by] of (['task', 'others', 'task'] as const).entries()) {
      const flags = [
        '--no-index',
        '-U0',
        '--inter-hunk-context=0',
        '--text',
        '--no-ext-diff',
        '--no-textconv',
        '--no-color',
      ];
      edits.push({
        by,
        patch: await this.#runOnTexts(['diff', ...flags], texts.slice(at, at + 2)),
        result: texts[at + 1]!,
      });
    }
    const { before, after } = separateOwnLines(texts[0]!, edits);
    const mode = (edit.before ?? earlier.after)!.mode;
    return {
      before: await this.#store(before, ends.before, mode),
      after: await this.#store(after, ends.after, mode),
    };
  }

  async #mergeUnion(ours: Version, base: Version, theirs: Version): Promise<Version> {
    if (theirs?.sha === base?.sha) return ours;
    const texts = ours?.sha === base?.sha ? null : await this.#readTexts([ours, base, theirs]);
    if (texts === null) return theirs;
    return this.#store(
      await this.#runOnTexts(['merge-file', '-p', '--union', '--diff3'], texts),
      theirs,
      '100644',
    );
  }

  #find(commit: string, path: string): Promise<Version> {
    return findTreeEntry(io, this.#options, commit, path, /blob|commit/);
  }

  /** Null unless all are text files. Latin-1 keeps the bytes of any encoding. */
  async #readTexts(versions: readonly Version[]): Promise<string[] | null> {
    if (versions.some((version) => version !== null && !version.mode.startsWith('100'))) {
      return null;
    }
    const texts = await Promise.all(
      versions.map(async (version) =>
        version === null ? '' : this.#run(['cat-file', 'blob', version.sha]),
      ),
    );
    return texts.some((text) => text.includes('\0')) ? null : texts;
  }

  /** A file that was absent (`like` is null) stays so unless it now has lines. */
  async #store(text: string, like: Version, mode: string): Promise<Version> {
    if (like === null && text === '') return null;
    return {
      mode: like?.mode ?? mode,
      sha: (await this.#runOnTexts(['hash-object', '-w', '--no-filters'], [text])).trim(),
    };
  }

  async #runOnTexts(args: readonly string[], texts: readonly string[]): Promise<string> {
    const paths = texts.map((_, at) => join(this.#options.cwd, String(at)));
    for (const [at, text] of texts.entries()) await writeFile(paths[at]!, text, 'latin1');
    return this.#run([...args, ...paths]);
  }

  /** `git diff` exits with 1 if the files differ. */
  async #run(args: readonly string[]): Promise<string> {
    const done = await git(io, args, this.#options);
    if (done.code > 1 || done.outputLimit) throw gitFailure(args, this.#options, done);
    return done.bytes.toString('latin1');
  }
}
