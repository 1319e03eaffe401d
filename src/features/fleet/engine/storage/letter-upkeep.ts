/**
 * The flow actor retains a dead letter's progress and step log, so that a retry can continue from
 * them. This watches the commits, and tells the actor when a dead letter no longer exists, and when
 * to move retained records out of memory. A drop does not depend on this, because the host tells
 * the actor in the same commit (`discardRequest`).
 */
import { DEAD_TABLE, HOST_ACTOR } from '../../../../core/contracts/host.ts';
import type { RecordWrite } from '../../../../core/ports/index.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import { FLOW_ACTOR, HOT_INPUTS_MAX, RETAINED_TABLE } from '../core/index.ts';
import type { FlowPort } from '../port.ts';

const OFFLOAD_EVERY = 256; // new retained records
const PAGE = 200;

type Request = { readonly do: 'discard'; readonly letter: string } | { readonly do: 'offload' };

export class LetterUpkeep {
  readonly #port: Pick<FlowPort, 'read'>;
  readonly #send: (request: Request) => Promise<void>;
  /**
   * The retained records written since the last request to offload. It starts below zero, because
   * the first ones stay in memory.
   */
  #retained = 0;
  /**
   * The running searches for missing letters. An offload waits for them, because a discard finds
   * only records in memory.
   */
  #searches = 0;

  constructor(port: Pick<FlowPort, 'read'>, send: (request: Request) => Promise<void>) {
    this.#port = port;
    this.#send = send;
  }

  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void {
    const letters: string[] = [];
    if (loaded) this.#retained = -HOT_INPUTS_MAX;
    for (const { actor, table, key, value } of writes) {
      if (value === null) {
        if (table === DEAD_TABLE && actor === HOST_ACTOR) {
          void this.#discard(key.slice(key.indexOf('/') + 1));
        }
      } else if (table === RETAINED_TABLE && actor === FLOW_ACTOR) {
        this.#retained += 1;
        const letter = loaded ? parseRecordValue(RETAINED_TABLE, value).letter : undefined;
        if (letter !== undefined) letters.push(letter);
      }
    }
    // A failure can be ignored here and below, because the next load finds the same records again.
    if (letters.length > 0) this.#discardMissing(letters).catch(() => {});
    this.#offload();
  }

  #offload(): void {
    if (this.#retained < OFFLOAD_EVERY || this.#searches > 0) return;
    for (; this.#retained > 0; this.#retained -= HOT_INPUTS_MAX) {
      this.#send({ do: 'offload' }).catch(() => {});
    }
    this.#retained = 0;
  }

  /** Finds the letters that were removed while the flow was closed, or just before a crash. */
  async #discardMissing(letters: readonly string[]): Promise<void> {
    this.#searches += 1;
    try {
      await Promise.resolve(); // the host is still loading
      for (let start = 0; start < letters.length; start += PAGE) {
        const page = letters.slice(start, start + PAGE);
        const records = await this.#port.read(HOST_ACTOR, {
          table: DEAD_TABLE,
          keys: page.map((id) => `own/${id}`),
        });
        const found = new Set(records.map(({ key }) => key));
        for (const letter of page) if (!found.has(`own/${letter}`)) void this.#discard(letter);
      }
    } finally {
      this.#searches -= 1;
    }
    this.#offload();
  }

  #discard(letter: string): Promise<void> {
    return this.#send({ do: 'discard', letter }).catch(() => {});
  }
}
