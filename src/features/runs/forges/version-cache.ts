/**
 * Computes a version (a hash of the content) for each issue or pull request, for a service such as
 * Gitea whose list responses do not show every change. An item is read in full when its entry in
 * the list changes. To catch the other changes, each poll also rereads some items in rotation: more
 * of those that are waiting for something, such as CI (`isWaiting`), and a few of the rest.
 */
import { digest } from './markers.ts';

const WAITING_PER_POLL = 20;
const OTHERS_PER_POLL = 10;
const CONCURRENCY = 4;
/**
 * Timestamps have whole seconds, so a second change within this time can leave the list entry
 * unchanged.
 */
export const TIMESTAMP_RESOLUTION_MS = 2000;

export interface ReadResult {
  /** Everything that the version covers. Null if the item has left the list. */
  readonly content: unknown;
  readonly isWaiting: boolean;
  /**
   * The numbers of other items, such as blockers. This item is read again when one of them enters
   * or leaves the list.
   */
  readonly dependsOn?: readonly number[];
}

interface Listed {
  readonly number: number;
  readonly updated_at: string;
}

interface Entry extends Omit<ReadResult, 'content'> {
  readonly version: string | null;
  /**
   * A hash of the item's entry in the list. Null forces a reread at the next poll. It is used if
   * the item has left the list, or changed so recently that a further change could have the same
   * timestamp.
   */
  readonly stamp: string | null;
}

export class VersionCache<Item extends Listed> {
  /** By item number. The least recently read comes first. */
  readonly #entries = new Map<number, Entry>();
  readonly #fingerprint: (item: Item) => unknown;
  readonly #read: (item: Item) => Promise<ReadResult>;
  readonly #othersPerPoll: number;

  constructor(
    fingerprint: (item: Item) => unknown,
    read: (item: Item) => Promise<ReadResult>,
    { othersPerPoll = OTHERS_PER_POLL }: { readonly othersPerPoll?: number } = {},
  ) {
    this.#fingerprint = fingerprint;
    this.#read = read;
    this.#othersPerPoll = othersPerPoll;
  }

  /**
   * Returns the version of each listed item. `nowMs` is the server's time. What was read before a
   * failure stays cached.
   */
  async poll(items: readonly Item[], nowMs: number): Promise<(readonly [Item, string])[]> {
    const listed = new Map(items.map((item) => [item.number, item]));
    const stamp = (item: Item, dependsOn: readonly number[] = []): string =>
      digest([
        item.updated_at,
        this.#fingerprint(item),
        dependsOn.map((number) => listed.has(number)),
      ]);
    const toRead = [...listed.values()].filter(({ number }) => !this.#entries.has(number));
    let waiting = 0;
    let others = 0;
    for (const [number, entry] of this.#entries) {
      const item = listed.get(number);
      if (item === undefined) {
        this.#entries.delete(number);
      } else if (entry.stamp !== stamp(item, entry.dependsOn)) {
        toRead.push(item);
      } else if (entry.isWaiting ? waiting++ < WAITING_PER_POLL : others++ < this.#othersPerPoll) {
        toRead.push(item);
      }
    }
    const readNextItems = async (): Promise<void> => {
      for (let item = toRead.shift(); item !== undefined; item = toRead.shift()) {
        const { content, ...reading } = await this.#read(item);
        const isSettled =
          content !== null && nowMs - Date.parse(item.updated_at) >= TIMESTAMP_RESOLUTION_MS;
        this.#entries.delete(item.number);
        this.#entries.set(item.number, {
          ...reading,
          version: content === null ? null : digest(content),
          stamp: isSettled ? stamp(item, reading.dependsOn) : null,
        });
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, readNextItems)).finally(() =>
      toRead.splice(0),
    );
    return [...listed.values()].flatMap((item) => {
      const version = this.#entries.get(item.number)?.version ?? null;
      return version === null ? [] : [[item, version] as const];
    });
  }
}
