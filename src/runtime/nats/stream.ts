/**
 * Creates a JetStream stream within the account's limits, and defines the JetStream error codes
 * that Skein handles.
 */
import type { StreamConfig } from '@nats-io/jetstream';
import { RegisterError } from '../../core/ports/index.ts';
import { type NatsClient, errorMessage } from './client.ts';

export const WRONG_REVISION = 10071;
export const FULL = 10077;
/** A replicated stream has another write to the same subject in flight. */
export const WRITE_IN_FLIGHT = 10164;
const NAME_TAKEN = 10058;
const MAX_BYTES_REQUIRED = 10113;
const NOT_CLUSTERED = 10074;
const NO_PEERS = 10005;
const TOO_LARGE: ReadonlySet<number> = new Set([10023, 10047, 10122]);
/**
 * If the account requires a size limit, the first limit to try. It is halved until it fits, down to
 * the minimum.
 */
const BYTES_FIRST = 256 * 2 ** 20;
const BYTES_MIN = 2 ** 20;

/**
 * Creates the stream unless it exists, in which case it keeps its settings. Returns the number of
 * replicas.
 */
export async function ensureStream(
  client: NatsClient,
  config: Partial<StreamConfig> & { name: string },
): Promise<number> {
  const { streams } = client.streams;
  try {
    return (await streams.add(config)).config.num_replicas;
  } catch (cause) {
    const code = jetStreamErrorCode(cause);
    if (code === NAME_TAKEN) return (await streams.info(config.name)).config.num_replicas;
    const bytes = config.max_bytes ?? 0;
    if (code === MAX_BYTES_REQUIRED && bytes === 0) {
      return ensureStream(client, { ...config, max_bytes: BYTES_FIRST });
    }
    if (TOO_LARGE.has(code) && bytes > BYTES_MIN) {
      return ensureStream(client, { ...config, max_bytes: bytes / 2 });
    }
    const remedy = TOO_LARGE.has(code)
      ? "raise the account's JetStream storage limit"
      : code === NOT_CLUSTERED || code === NO_PEERS
        ? `copies: ${client.copies} needs that many running JetStream servers in one cluster`
        : null;
    if (remedy === null) throw cause;
    const why = `the coordination store cannot be created at ${client.name} (${errorMessage(cause)}): ${remedy}`;
    throw new RegisterError('failed', why, { cause });
  }
}

/** Returns the JetStream error code, or 0 for any other error. */
export function jetStreamErrorCode(cause: unknown): number {
  const code = (cause as { code?: unknown } | null)?.code;
  return typeof code === 'number' ? code : 0;
}
