/**
 * Runs of this user that share the machine, whatever repository they are in: each has a file with its process in one directory while it
 * lives. Three runs that each start an agent for every core would be three times too many.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { socketHome } from '../../../runtime/embedded/places.ts';
import { identityOf, ownIdentity } from '../../../runtime/embedded/process-identity.ts';

const LOOK_MS = 1_000;
let entered = 0; // a process may have several

export class Neighbours {
  readonly #directory: string;
  readonly #own: string;
  #lookedAt = -Infinity;
  #count = 1;

  constructor(directory: string = join(socketHome(), 'runs')) {
    this.#directory = directory;
    const { pid, started } = ownIdentity();
    this.#own = join(directory, `${pid}.${(entered += 1)}`);
    try {
      mkdirSync(directory, { recursive: true, mode: 0o700 });
      writeFileSync(this.#own, started);
    } catch {
      // nobody hears of it; no reason not to work
    }
  }

  /** Live runs, this one among them; files of dead processes are removed. */
  get count(): number {
    if (performance.now() - this.#lookedAt < LOOK_MS) return this.#count;
    this.#lookedAt = performance.now();
    return (this.#count = Math.max(1, entries(this.#directory).filter(isLive).length));
  }

  /** What this one may have of so many: an even share, and always one. */
  shareOf(all: number): number {
    return Math.max(1, Math.floor(all / this.count));
  }

  leave(): void {
    try {
      rmSync(this.#own, { force: true });
    } catch {
      // it was never there, and neither was its directory
    }
  }
}

/** None where something cleared the directory of old files: then this run is alone, which is how it began. */
function entries(directory: string): string[] {
  try {
    return readdirSync(directory).map((name) => join(directory, name));
  } catch {
    return [];
  }
}

function isLive(path: string): boolean {
  try {
    if (identityOf(Number.parseInt(basename(path), 10))?.started === readFileSync(path, 'utf8')) return true;
    rmSync(path, { force: true });
  } catch {
    // somebody else removed it
  }
  return false;
}
