/**
 * The board actor of the simulated reference fleet: a last-writer-wins map of cells, replicated on
 * every host and writable on any. Versions are logical, so a write made after seeing another one
 * wins regardless of clocks. Boards gossip their cells until they converge. Durable table: `cell`.
 */
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { type Cell, Cells, CellSet, type CellWrite, SetCell } from './contracts.ts';
import type { FleetShape } from './dispatcher.ts';

const GOSSIP = 'tell';
const GOSSIP_EVERY: Millis = 3000;

export class Board implements Actor {
  readonly name = 'board';
  readonly recordVersion = 1;
  readonly contracts: readonly Contract[] = [SetCell, Cells];
  readonly #shape: FleetShape;
  readonly #cells = new Map<string, Cell>();
  #peer: number;

  constructor(shape: FleetShape) {
    this.#shape = shape;
    this.#peer = shape.me;
  }

  load(records: Iterable<StoredRecord>, now: Millis, out: Effects): void {
    for (const { value } of records) {
      const cell = value as unknown as Cell;
      this.#cells.set(cell.key, cell);
    }
    out.timer(GOSSIP, now + GOSSIP_EVERY);
  }

  handle(input: ActorInput, { now }: Context, out: Effects): void {
    if (input.kind === 'timer') return this.#gossip(now, out);
    if (input.kind === 'activity') return;
    const { type, data } = input.envelope;
    if (type === Cells.type) {
      for (const cell of (data as { cells: readonly Cell[] }).cells) this.#merge(cell, out);
      return;
    }
    const { key, value, round, caller } = data as CellWrite;
    const cell: Cell = {
      key,
      value,
      round: Math.max(round, this.#cells.get(key)?.round ?? 0) + 1,
      by: this.#shape.me,
    };
    this.#merge(cell, out);
    out.send({ contract: CellSet, data: cell, audience: caller, subject: key, ttl: 5000 });
  }

  query(): readonly Cell[] {
    return [...this.#cells.values()].toSorted((a, b) => (a.key < b.key ? -1 : 1));
  }

  #merge(cell: Cell, out: Effects): void {
    const mine = this.#cells.get(cell.key);
    if (
      mine !== undefined &&
      (mine.round > cell.round || (mine.round === cell.round && mine.by >= cell.by))
    ) {
      return;
    }
    this.#cells.set(cell.key, cell);
    out.put('cell', cell.key, cell as unknown as Json);
  }

  /** Sends all cells to one other host, round robin, so that anything lost is sent again later. */
  #gossip(now: Millis, out: Effects): void {
    const { hosts, me } = this.#shape;
    this.#peer = (this.#peer + 1) % hosts.length;
    if (this.#peer === me) this.#peer = (this.#peer + 1) % hosts.length;
    if (this.#cells.size > 0 && this.#peer !== me) {
      const data = { cells: this.query() };
      out.send({
        contract: Cells,
        data,
        audience: hosts[this.#peer]!,
        subject: GOSSIP,
        priority: 2,
        ttl: 5000,
      });
    }
    out.timer(GOSSIP, now + GOSSIP_EVERY);
  }
}
