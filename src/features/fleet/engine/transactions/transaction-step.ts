/**
 * Implements `ctx.transaction`: a step whose key and result commit with the application's own
 * changes, so that a repeated attempt finds them and changes nothing.
 *
 * The result is encrypted with a key that derives from the message's data. An erasure destroys that
 * data, even if it cannot reach the database yet.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  canonicalJson,
  checkArgument,
  getField,
  is,
  type Json,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';
import type { FlowMessage } from '../core/index.ts';
import type { AgentRuntime, Step } from '../definition/context.ts';
import { asFinal, asOutage, NonRetryableError } from '../failures.ts';
import { currentScope } from '../operations/step-runner.ts';
import { decodeValue, encodeResult } from '../storage/values.ts';
import { endedItself } from './nested-transactions.ts';
import { OpenTransaction } from './open-transaction.ts';
import { isConflict } from './step-client.ts';
import { StepDeadline } from './step-deadline.ts';
import { type Lookup, type TransactionOwner, TransactionTable } from './transaction-table.ts';
import type { PostgresClient, PostgresPool } from './types.ts';

const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const CONFLICT_PAUSE_MS = 10; // doubles while the conflicts last
const CONFLICT_PAUSE_MS_MAX = 500;
const NO_OWNER: TransactionOwner = { fleet: '', maxAgeMs: undefined, readErasures: async () => [] };

const aPool = is.rule('a Pool of the package pg', (value) => {
  const { connect, query, processID } = (value ?? {}) as Partial<PostgresPool> & {
    readonly processID?: unknown;
  };
  return typeof connect === 'function' && typeof query === 'function' && processID === undefined;
});

interface TransactionOptions<C extends PostgresClient, T> {
  readonly pool: PostgresPool<C>;
  readonly run: (client: C, step: Step) => T | PromiseLike<T>;
  readonly message: FlowMessage;
  readonly runtime: AgentRuntime;
  /**
   * Whether the agent has `atMostOnce`, so that the function must not run again after a conflict.
   */
  readonly isAtMostOnce: boolean;
  /** Undefined in a run without a host. */
  readonly owner: TransactionOwner | undefined;
  /** The idempotency key of the whole handler. */
  readonly handlerKey: string;
  /**
   * Records that the message's user has rows in this database. Resolves with whether that is
   * durable.
   */
  readonly noteDatabase: (database: string) => Promise<boolean>;
  readonly beforeCommit: (task: () => Promise<void>) => void;
}

export interface TransactionStep<T> {
  readonly run: (step: Step) => Promise<T>;
  /** Takes the step's promise, which resolves when the fleet has stored the result. */
  readonly follow: (stored: Promise<unknown>) => void;
}

export function transactionStep<C extends PostgresClient, T>(
  options: TransactionOptions<C, T>,
): TransactionStep<T> {
  const { pool, run, message, runtime, owner = NO_OWNER } = options;
  checkArgument('transaction', 'pool', pool, aPool);
  checkArgument('transaction', 'run', run, is.function);
  const table = TransactionTable.of(pool, runtime, owner);
  const handler = sha256Hex(`${owner.fleet} ${options.handlerKey}`);
  const user = message.user === undefined ? null : userHash(message.user);
  let key = '';
  options.beforeCommit(() => table.markFinished(handler));

  return {
    async run(step) {
      key = sha256Hex(`${owner.fleet} ${step.idempotencyKey}`);
      const secret = Buffer.from(
        sha256Hex(`${step.idempotencyKey} ${canonicalJson(message.data)}`),
        'hex',
      );
      const deadline = new StepDeadline(currentScope()!.limitMs, step.signal);
      const find = (): Promise<Lookup> =>
        deadline.waitFor(table.find(key).catch(throwLookupFailure));
      const record = async (client: C, value: T, role: string): Promise<void> => {
        const row = { key, handler, user, sentAt: message.time, result: sealResult(value, secret) };
        if (!(await table.insert(client, row, role))) throw endedItself();
      };

      const database = await deadline.waitFor(table.open().catch(throwLookupFailure));
      const [first, isNoted] = await Promise.all([
        find(),
        user === null || options.noteDatabase(database),
      ]);
      if (!isNoted) {
        throw new Error("the transaction did not start, because the fleet's store is unavailable");
      }

      let lookup = first;
      for (let conflicts = 0; lookup.committed === undefined; conflicts++) {
        const transaction = await OpenTransaction.begin(pool, deadline, lookup.limits);
        try {
          return await transaction.commit((client) => run(client, step), record);
        } catch (error) {
          if (isConflict(error) && !options.isAtMostOnce) {
            await pauseAfterConflict(error, conflicts, deadline);
            lookup = await find();
            continue;
          }

          // Another attempt may have committed meanwhile, or this one without hearing of it.
          if (!transaction.hasSentCommit && !deadline.mayWait) throw error;
          lookup = await (transaction.hasSentCommit ? table.find(key) : find()).catch(() => lookup);
          if (lookup.committed === undefined) throw error;
        }
      }
      return readResult(lookup.committed.result, secret) as T;
    },
    follow: (stored) =>
      void stored.then(
        () => key === '' || table.noteStored(key),
        () => {},
      ),
  };
}

/**
 * `pool.query` connects too. A statement that the server has refused has the severity `ERROR`, and
 * a failure to connect has not, unless a pooler reports it, as a connection exception (class 08).
 */
function throwLookupFailure(error: unknown): never {
  const isRefused =
    getField(error, 'severity') === 'ERROR' && !String(getField(error, 'code')).startsWith('08');
  throw isRefused ? error : asOutage(error);
}

/**
 * A conflict is no failure of the step. Only when conflicts have filled a whole attempt do they
 * count, as an outage.
 */
async function pauseAfterConflict(
  conflict: unknown,
  earlier: number,
  deadline: StepDeadline,
): Promise<void> {
  const pauseMs = Math.random() * backoffMs(earlier, CONFLICT_PAUSE_MS, CONFLICT_PAUSE_MS_MAX);
  if (pauseMs + 1 >= deadline.waitMs) throw asOutage(conflict);
  await deadline.waitFor(sleep(pauseMs));
}

function sealResult(value: unknown, secret: Buffer): Buffer | null {
  if (value === undefined) return null;
  let text: string;
  try {
    text = JSON.stringify(encodeResult(value, 'the result of the transaction'));
  } catch (error) {
    throw asFinal(error as Error);
  }
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(CIPHER, secret, nonce);
  return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
}

function readResult(sealed: Buffer | null, secret: Buffer): unknown {
  if (sealed === null) return undefined;
  try {
    const decipher = createDecipheriv(CIPHER, secret, sealed.subarray(0, NONCE_BYTES)).setAuthTag(
      sealed.subarray(-TAG_BYTES),
    );
    const text = Buffer.concat([
      decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)),
      decipher.final(),
    ]).toString();
    return decodeValue(JSON.parse(text) as Json);
  } catch (cause) {
    throw new NonRetryableError(
      'this transaction has already committed, for a message with other data',
      { cause },
    );
  }
}
