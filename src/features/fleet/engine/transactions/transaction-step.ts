/**
 * Implements `ctx.transaction`: a step whose key and result commit with the application's own changes, so that a repeated
 * attempt finds them and changes nothing.
 *
 * The result is encrypted with a key that derives from the message's data. An erasure destroys that data, even if it cannot
 * reach the database yet.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import {
  canonicalJson,
  checkArgument,
  getField,
  InvalidOptionError,
  is,
  type Json,
  sha256Hex,
} from '../../../../core/kernel/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import type { FlowMessage } from '../core/index.ts';
import type { AgentRuntime, Step } from '../definition/context.ts';
import { asFinal, asOutage, NonRetryableError } from '../failures.ts';
import { decodeValue, encodeResult } from '../storage/values.ts';
import { type TransactionOwner, TransactionTable } from './transaction-table.ts';
import type { PostgresClient, PostgresPool } from './types.ts';

const CIPHER = 'aes-256-gcm';
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const NO_OWNER: TransactionOwner = { fleet: '', maxAgeMs: undefined, readErasures: async () => [] };

const aPool = is.rule('a Pool of the package pg', (value) => {
  const { connect, query, processID } = (value ?? {}) as Partial<PostgresPool> & { readonly processID?: unknown };
  return typeof connect === 'function' && typeof query === 'function' && processID === undefined;
});

type PooledClient = PostgresClient & Partial<Pick<EventEmitter, 'on' | 'off'>> & { release(isBroken: boolean): void };

interface TransactionOptions<C extends PostgresClient, T> {
  readonly pool: PostgresPool<C>;
  readonly run: (client: C, step: Step) => T | PromiseLike<T>;
  readonly message: FlowMessage;
  readonly runtime: AgentRuntime;
  /** Undefined in a run without a host. */
  readonly owner: TransactionOwner | undefined;
  /** The idempotency key of the whole handler. */
  readonly handlerKey: string;
  /** Records that the message's user has rows in this database. Resolves with whether that is durable. */
  readonly noteDatabase: (database: string) => Promise<boolean>;
  readonly beforeCommit: (task: () => Promise<void>) => void;
}

export interface TransactionStep<T> {
  readonly run: (step: Step) => Promise<T>;
  /** Takes the step's promise, which resolves when the fleet has stored the result. */
  readonly follow: (stored: Promise<unknown>) => void;
}

export function transactionStep<C extends PostgresClient, T>(options: TransactionOptions<C, T>): TransactionStep<T> {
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
      const secret = Buffer.from(sha256Hex(`${step.idempotencyKey} ${canonicalJson(message.data)}`), 'hex');
      const database = await table.open().catch(throwLookupFailure);
      const [earlier, isNoted] = await Promise.all([
        table.find(key).catch(throwLookupFailure),
        user === null || options.noteDatabase(database),
      ]);
      if (!isNoted) throw new Error("the transaction did not start, because the fleet's store is unavailable");
      if (earlier !== undefined) return readResult(earlier.result, secret) as T;

      const commit = async (client: C): Promise<T> => {
        await table.begin(client);
        const value = await run(client, step);
        const row = { key, handler, user, sentAt: message.time, result: sealResult(value, secret) };
        if (await table.insert(client, row)) return value;
        throw asFinal(
          new InvalidOptionError(
            'the function of ctx.transaction has ended the transaction itself: remove its COMMIT, ROLLBACK or nested transaction',
          ),
        );
      };
      try {
        return await withClient(pool, step.signal, commit);
      } catch (error) {
        // Another attempt may have committed meanwhile, or this one without hearing of it.
        const committed = await table.find(key).catch(() => undefined);
        if (committed === undefined) throw error;
        return readResult(committed.result, secret) as T;
      }
    },
    follow: (stored) =>
      void stored.then(
        () => key === '' || table.noteStored(key),
        () => {},
      ),
  };
}

/** `pool.query` connects too. A statement that the server has refused has the severity `ERROR`, and a failure to connect has not. */
function throwLookupFailure(error: unknown): never {
  throw getField(error, 'severity') === 'ERROR' ? error : asOutage(error);
}

/** Commits what `work` has begun. An abort closes the connection, so that the locks of a hanging function are released. */
async function withClient<C extends PostgresClient, T>(
  pool: PostgresPool<C>,
  signal: AbortSignal,
  work: (client: C) => Promise<T>,
): Promise<T> {
  let client: C & PooledClient;
  try {
    client = (await pool.connect()) as C & PooledClient;
  } catch (error) {
    throw asOutage(error);
  }

  let isReleased = false;
  const release = (isBroken: boolean): void => {
    if (isReleased) return;
    isReleased = true;
    if (!isBroken) client.off?.('error', ignore);
    client.release(isBroken);
  };
  const onAbort = (): void => release(true);
  client.on?.('error', ignore); // the next query fails with it
  signal.addEventListener('abort', onAbort);

  try {
    signal.throwIfAborted();
    const value = await work(client);
    signal.throwIfAborted();
    signal.removeEventListener('abort', onAbort);
    await client.query('COMMIT');
    return value;
  } catch (error) {
    await client.query('ROLLBACK').catch(() => release(true));
    throw error;
  } finally {
    signal.removeEventListener('abort', onAbort);
    release(false);
  }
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
    const decipher = createDecipheriv(CIPHER, secret, sealed.subarray(0, NONCE_BYTES)).setAuthTag(sealed.subarray(-TAG_BYTES));
    const text = Buffer.concat([decipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]).toString();
    return decodeValue(JSON.parse(text) as Json);
  } catch (cause) {
    throw new NonRetryableError('this transaction has already committed, for a message with other data', { cause });
  }
}

function ignore(): void {}
