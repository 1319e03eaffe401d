/**
 * The halt log of a cluster: the same signed halt and resume orders as in a state directory, stored
 * as database rows and numbered by epoch. Initially any key may sign an order, so anyone with write
 * access to the database can halt and resume. Once the log names specific keys as its operators,
 * only they can resume, but any key can still halt.
 */
import { errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import type { OrderRecord } from '../../../../platform/halt/orders.ts';
import { ANY_KEY, HALTS_ONLY } from '../../../../core/protocol/halts/halt-order.ts';
import {
  type HaltAuthority,
  HaltLog,
  type SignedHaltOrder,
} from '../../../../core/protocol/index.ts';
import { haltCrypto } from '../../../../runtime/embedded/halt/register.ts';
import { machineName } from '../../../../runtime/embedded/machine-name.ts';
import type { Queryable } from '../../../../runtime/postgres/index.ts';

export class ClusterHaltLog {
  readonly database: Queryable;
  /**
   * Who may sign until operators are named. The wildcard `ANY_KEY` lets anyone sign as an operator.
   * The second entry holds the database's random id in place of a key, so that the logs of two
   * clusters can be told apart.
   */
  readonly firstAuthority: HaltAuthority;

  private constructor(database: Queryable, id: string) {
    this.database = database;
    const signers = [
      { role: 'operator', publicKey: ANY_KEY },
      { role: HALTS_ONLY, publicKey: id },
    ];
    this.firstAuthority = { signers, resumeNeeds: 1 };
  }

  /** Opens the log. The control tables must already exist. */
  static async open(database: Queryable): Promise<ClusterHaltLog> {
    const [row] = await database.query<{ id: string }>('SELECT id FROM skein.control');
    return new ClusterHaltLog(database, row!.id);
  }

  /** Returns the orders from the epoch `first` on, without verifying them. */
  async ordersFrom(first: number): Promise<SignedHaltOrder[]> {
    const query = 'SELECT epoch, signed FROM skein.control_halt WHERE epoch >= $1 ORDER BY epoch';
    const rows = await this.database.query<{ epoch: number; signed: string }>(query, [first]);
    return rows.map(({ epoch, signed }) => {
      try {
        return JSON.parse(signed) as SignedHaltOrder;
      } catch (error) {
        throw untrustedOrderError(epoch, errorMessage(error));
      }
    });
  }

  /**
   * Reads and verifies the whole log. Throws if a row cannot be verified, in which case nodes start
   * no work.
   */
  async read(): Promise<HaltLog> {
    const log = new HaltLog(this.firstAuthority, haltCrypto);
    for (const signed of await this.ordersFrom(1)) {
      const refusal = log.admit(signed, null);
      if (refusal !== null) throw untrustedOrderError(log.epoch + 1, refusal.detail);
    }
    return log;
  }

  /**
   * Runs `decide` on the current log. `decide` may append one order, which is then stored. If
   * another writer has appended in the meantime, `decide` runs again. `origin` is an idempotency
   * key: if a stored order already has this origin, nothing is added.
   */
  async change<T>(decide: (record: OrderRecord) => T, origin: string | null = null): Promise<T> {
    for (;;) {
      const log = await this.read();
      const added: SignedHaltOrder[] = [];
      const result = decide({
        read: () => log,
        append(draft, sign) {
          const order = { epoch: log.epoch + 1, from: machineName(), ...draft };
          const signed = { order, signatures: sign(order, log) };
          const refusal = log.admit(signed, draft.at);
          if (refusal === null) added.push(signed);
          return refusal === null ? { ok: true, order } : { ok: false, refusal };
        },
      });
      if (added.length === 0 || (await this.#insert(added[0]!, origin))) return result;
    }
  }

  /**
   * Returns true if the order is now stored, or one with the same `origin` is. Returns false if
   * another order has taken its epoch.
   */
  async #insert(signed: SignedHaltOrder, origin: string | null): Promise<boolean> {
    const insert =
      'INSERT INTO skein.control_halt VALUES ($1, $2, $3) ON CONFLICT DO NOTHING RETURNING 1';
    if (
      (await this.database.query(insert, [signed.order.epoch, JSON.stringify(signed), origin]))
        .length > 0
    ) {
      return true;
    }
    return (
      (await this.database.query('SELECT 1 FROM skein.control_halt WHERE origin = $1', [origin]))
        .length > 0
    );
  }
}

export function untrustedOrderError(epoch: number, why: string): SkeinError {
  return new SkeinError(
    'corrupt',
    `order ${epoch} in skein.control_halt cannot be trusted: ${why}; restore the table from a backup`,
  );
}
