/**
 * Reads, compares and stores files in git as lines. They are decoded as Latin-1, which keeps every
 * byte of any encoding.
 */
import { git, gitFailure, type GitIo, gitOk } from '../../workspace/io/repository/git.ts';
import { looseObject, writeObject } from '../../workspace/io/repository/loose-object.ts';
import type { ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import { listBlobIds } from '../../workspace/io/repository/read-tree.ts';
import type { LineEdit } from '../core/line-merge.ts';

/** A larger file is treated as binary. */
const TEXT_BYTES_MAX = 32 * 1024 * 1024;

export interface TextFile {
  /**
   * Each ends with a line feed, so that appending to a file without a final one counts as an
   * insertion.
   */
  readonly lines: readonly string[];
  readonly lacksFinalNewline: boolean;
  /** The id of a blob with exactly these lines, if one is known. */
  readonly blob?: string;
}

/**
 * By line, how many more copies of it a file has after a change. A binary file counts as one line.
 */
export type LineCounts = ReadonlyMap<string, number>;

export class FileLines {
  readonly #io: GitIo;
  readonly #options: ObjectOptions;
  readonly #sampleId: string;

  /** `sampleId` is any object id of the repository. */
  constructor(io: GitIo, options: ObjectOptions, sampleId: string) {
    this.#io = io;
    this.#options = options;
    this.#sampleId = sampleId;
  }

  /** A missing file has no lines. Returns null for a binary file or a submodule. */
  async read(blob: string | undefined): Promise<TextFile | null> {
    if (blob === undefined) return { lines: [], lacksFinalNewline: false };
    const args = ['cat-file', '--batch'];
    const done = await git(this.#io, args, {
      ...this.#options,
      stdin: `${blob}\n`,
      outputBytesMax: TEXT_BYTES_MAX,
    });
    if (done.outputLimit) return null;
    if (done.code !== 0) throw gitFailure(args, this.#options, done);
    if (!done.out.startsWith(`${blob} blob `) || done.bytes.includes(0)) return null;

    const text = done.bytes.toString('latin1', done.bytes.indexOf('\n') + 1, done.bytes.length - 1);
    const lacksFinalNewline = text !== '' && !text.endsWith('\n');
    const ending = text.includes('\r\n') ? '\r\n' : '\n';
    return {
      lines: (lacksFinalNewline ? text + ending : text).match(/[^\n]*\n/g) ?? [],
      lacksFinalNewline,
      ...(!lacksFinalNewline && { blob }),
    };
  }

  async write({ lines, lacksFinalNewline }: TextFile): Promise<string> {
    const text = lacksFinalNewline ? lines.join('').replace(/\r?\n$/, '') : lines.join('');
    const blob = looseObject('blob', Buffer.from(text, 'latin1'), this.#sampleId);
    await writeObject(this.#options.objects, blob);
    return blob.sha;
  }

  async edits(before: TextFile, after: TextFile): Promise<LineEdit[]> {
    const blobs: string[] = [];
    for (const { lines, blob } of [before, after]) {
      blobs.push(blob ?? (await this.write({ lines, lacksFinalNewline: false })));
    }
    const flags = [
      '--no-ext-diff',
      '--no-textconv',
      '--no-color',
      '--text',
      '--minimal',
      '--no-indent-heuristic',
    ];
    const diff = await gitOk(
      this.#io,
      ['diff', '-U0', '--inter-hunk-context=0', ...flags, ...blobs],
      this.#options,
    );
    return [...diff.matchAll(/\n@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@/g)].map(
      ([, from, removed = '1', to, added = '1']) => {
        // An empty range is numbered by the line before it.
        const start = Number(from) - Number(removed !== '0');
        const lines =
          added === '0' ? [] : after.lines.slice(Number(to) - 1, Number(to) - 1 + Number(added));
        return { start, end: start + Number(removed), lines };
      },
    );
  }

  /** The lines that each file gains and loses between two commits. `paths` limits the files. */
  async changes(
    from: string,
    to: string,
    paths?: Iterable<string>,
  ): Promise<Map<string, LineCounts>> {
    const before = await listBlobIds(this.#io, this.#options, from);
    const after = await listBlobIds(this.#io, this.#options, to);
    const changes = new Map<string, LineCounts>();
    for (const path of paths ?? new Set([...before.keys(), ...after.keys()])) {
      if (before.get(path) === after.get(path)) continue;
      const counts = new Map<string, number>();
      for (const [blob, sign] of [[before.get(path), -1] as const, [after.get(path), 1] as const]) {
        for (const line of (await this.read(blob))?.lines ?? [`binary ${blob}`]) {
          counts.set(line, (counts.get(line) ?? 0) + sign);
        }
      }
      changes.set(path, new Map([...counts].filter(([, count]) => count !== 0)));
    }
    return changes;
  }
}
