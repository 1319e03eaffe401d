/**
 * The copy of a halt record in git's directory, which restores the record after `git clean -fdx`.
 * It includes the state directory's key, without which a restored halt could not be lifted. A
 * record that exists always takes precedence over its copy.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { HaltAuthority } from '../../../core/protocol/index.ts';
import { writeAtomicSync } from '../atomic-file.ts';
import { gitStateDirectory } from '../git-state.ts';

const FORMAT = 1;
const KEY = 'operator.seed';

export interface CopiedHalts {
  readonly authority: HaltAuthority;
  /** The rows as they are stored, so that one that fails verification still counts as a halt. */
  readonly rows: readonly {
    readonly epoch: number;
    readonly value: string;
    readonly signatures: string;
  }[];
  readonly judged: number;
}

/** The copy for a state directory, or null if that is not a repository's. */
export function findHaltCopy(home: string): HaltCopy | null {
  const directory = gitStateDirectory(home, 'own');
  return directory === null ? null : new HaltCopy(home, directory);
}

/** Whether there is a halt record at `path`, or opening it would restore one. */
export function hasHaltRecord(path: string): boolean {
  return existsSync(path) || findHaltCopy(dirname(path))?.exists === true;
}

export class HaltCopy {
  readonly path: string;
  readonly #home: string;
  readonly #key: string;

  constructor(home: string, directory: string) {
    this.#home = home;
    this.path = join(directory, 'halts.json');
    this.#key = join(directory, KEY);
  }

  get exists(): boolean {
    return existsSync(this.path);
  }

  /** Passes the copied record, if there is one, to `insert`. */
  restore(insert: (copied: CopiedHalts) => void): void {
    if (!this.exists) return;
    try {
      const copied = JSON.parse(readFileSync(this.path, 'utf8')) as CopiedHalts & {
        readonly format: number;
      };
      if (copied.format !== FORMAT) {
        throw new Error(`it has format ${copied.format}, and this version reads ${FORMAT}`);
      }
      insert(copied);
    } catch (cause) {
      const why = (cause as Error).message;
      throw new Error(
        `its copy ${this.path} is unreadable (${why}); deleting the copy lifts its halts`,
        { cause },
      );
    }
  }

  /** Restores the key if it was removed together with the record. */
  restoreKey(): void {
    const isRemoved =
      !existsSync(join(this.#home, 'halt.db')) && !existsSync(join(this.#home, KEY));
    if (isRemoved && this.exists && existsSync(this.#key)) {
      writeIfChanged(join(this.#home, KEY), readFileSync(this.#key));
    }
  }

  write(copied: CopiedHalts): void {
    mkdirSync(dirname(this.path), { recursive: true, mode: 0o700 });
    if (existsSync(join(this.#home, KEY))) {
      writeIfChanged(this.#key, readFileSync(join(this.#home, KEY)));
    }
    writeIfChanged(this.path, Buffer.from(JSON.stringify({ format: FORMAT, ...copied })));
  }

  remove(): void {
    for (const path of [this.path, this.#key]) if (existsSync(path)) rmSync(path, { force: true });
  }
}

function writeIfChanged(path: string, content: Buffer): void {
  if (!existsSync(path) || !readFileSync(path).equals(content)) {
    writeAtomicSync(path, content, { mode: 0o600, flush: true });
  }
}
