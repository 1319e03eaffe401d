/**
 * The RPC protocol by which other processes call the process that has a memory open (the *holder*),
 * over its host's command socket. Only the same operating system user can reach that socket. For an
 * encrypted memory, each request also carries a hash of the passphrase (`proof`). `connection.ts`
 * adds failover to a new holder.
 */
import { createHash, randomUUID, timingSafeEqual } from 'node:crypto';
import { join } from 'node:path';
import { memory } from '../../core/contracts/index.ts';
import { errorMessage } from '../../core/kernel/index.ts';
import { askHost, type HostCommands } from '../../platform/host-commands.ts';
import type { Contract } from '../../core/protocol/index.ts';
import type { Memory } from './client/client.ts';
import { unlockClusterKey } from './cluster-key.ts';
import { MemoryRefused } from './errors.ts';
import { memoryAddress, hostIdFromAddress, resolvePassphrase } from './names.ts';
import type { MemoryOptions } from './options.ts';
import type { MemoryCaller } from './client/requests.ts';
import { markedMethod, unmarkedMethod } from '../../migrations/features/memory/user-calls.ts';

const IDENTIFY_MS = 30_000; // a large memory answers only once it has finished opening
const ANSWER_MS = 600_000; // an erasure rewrites files
const PART_BYTES = 45_000; // even in base64, a part stays below the socket's limit for one request
const UPLOAD_EXPIRY_MS = 60_000;

/**
 * The methods of `Memory` that can be called remotely. Their arguments and results are JSON. A call
 * is retried if the holder exits before it answers.
 */
export const METHODS = [
  'learn',
  'revise',
  'recall',
  'embed',
  'buildContext',
  'erase',
  'importBatch',
  'importedNotes',
  'exportScopes',
  'exportPage',
  'scopes',
  'conflicts',
  'resolve',
  'offers',
  'accept',
  'stats',
  'syncHealth',
  'syncMetrics',
  'federations',
  'federateEncrypted',
  'admit',
  'revoke',
  'archivedBefore',
  'forget',
  'forgetUser',
  'callForUser',
  'userRecords',
  'amend',
  'settled',
  'propose',
  'agreement',
] as const;

/** The write requests that can be sent to the memory actor remotely, through the method `say`. */
const INTENTS: readonly Contract[] = [
  memory.LearnIntent,
  memory.ReviseIntent,
  memory.ResolveIntent,
  memory.PromoteIntent,
  memory.ShareIntent,
  memory.EraseIntent,
];

/** The part of a memory that `skein memory` needs. */
export type MemoryAccess = Pick<
  Memory,
  (typeof METHODS)[number] | 'agent' | 'card' | 'say' | 'close'
> & {
  /**
   * Like `recall`, but also returns each result's stored record. There is no remote read by id,
   * which would bypass the search's access checks.
   */
  recallRecords(
    request: memory.RecallRequest,
    caller?: MemoryCaller,
  ): Promise<memory.Recalled & { records: (memory.EngramRecord | null)[] }>;
};

/** The process that has a memory open. */
export interface Holder extends Pick<Memory, 'agent' | 'card'> {
  /** Whether it has the memory open for only one short task. */
  readonly brief: boolean;
}

/**
 * The result of a call. Null if the memory was closed or its process ended first: the call may or
 * may not have been applied.
 */
export type CallResult = { readonly value: unknown } | null;

/**
 * Runs one call on an open memory. After an erasure it awaits `scrubbed`, which resolves when the
 * erased text is gone from the files.
 */
export function callMemory(
  opened: Memory,
  method: unknown,
  args: readonly unknown[],
  scrubbed: () => Promise<void> = async () => {},
): Promise<CallResult> {
  return opened.serve(async () => {
    const requested = unmarkedMethod(method);
    const name = METHODS.find((one) => one === requested);
    if (name !== undefined) {
      return (opened[name] as (...given: readonly unknown[]) => unknown)(...args);
    }
    if (requested === 'recallRecords') {
      const recalled = await opened.recall(
        args[0] as memory.RecallRequest,
        args[1] as MemoryCaller | undefined,
      );
      return { ...recalled, records: recalled.found.map(({ id }) => opened.get(id)) };
    }
    const [type, data, agent, key] = args;
    const contract = method === 'say' ? INTENTS.find((one) => one.type === type) : undefined;
    if (contract === undefined) {
      throw new Error('the program that has this memory open does not support this command');
    }
    const answer = await opened.say(contract, data, agent as string, key as string);
    if (contract === memory.EraseIntent) await opened.settled().then(scrubbed);
    return answer;
  });
}

/**
 * Returns the handler with which the holder serves other processes. Besides the memory's methods,
 * it accepts two more:
 * - `identify` describes the holder.
 * - `upload` carries one piece of oversized arguments, as base64 in `part`. The actual call follows
 *   the last piece. It has the same `upload` id, and its `part` is the number of pieces.
 */
export function memoryCommands(
  ready: Promise<Memory>,
  scrubbed: () => Promise<void>,
  passphrase: string,
  { brief = false, onWanted }: Pick<MemoryOptions, 'brief' | 'onWanted'> = {},
): HostCommands {
  const uploads = new Uploads();
  const call = async ({
    method,
    args,
    upload,
    part,
    wanted,
  }: Readonly<Record<string, unknown>>): Promise<CallResult> => {
    const opened = await ready;
    if (method === 'identify') {
      if (wanted === true) onWanted?.();
      return { value: { agent: opened.agent, card: opened.card, brief } satisfies Holder };
    }
    if (method === 'upload') return { value: uploads.add(String(upload), String(part)) };
    const given = typeof upload === 'string' ? uploads.take(upload, Number(part)) : args;
    return given === null
      ? null
      : callMemory(opened, method, Array.isArray(given) ? given : [], scrubbed);
  };
  return {
    memory: async (request) => {
      try {
        if (
          passphrase !== '' &&
          !timingSafeEqual(digest(String(request['proof'])), digest(passphraseProof(passphrase)))
        ) {
          throw new MemoryRefused(
            'denied',
            'this memory is encrypted: set SKEIN_MEMORY_KEY to its passphrase',
          );
        }
        return { ok: true, answered: await call(request) };
      } catch (error) {
        // A refusal travels as a successful reply, so that the caller can rethrow it with its
        // `reason`.
        return error instanceof MemoryRefused
          ? { ok: true, refused: { reason: error.reason, message: error.message } }
          : { ok: false, detail: errorMessage(error) };
      }
    },
  };
}

export function memoryStorePath(options: MemoryOptions): string {
  return join(options.home, 'hosts', hostIdFromAddress(memoryAddress(options)), 'store.db');
}

/**
 * Identifies the holder, or returns null if no process serves the memory. If `wanted` is true, a
 * holder that is open for only one short task is asked to close the memory.
 * @throws MemoryRefused if the memory is encrypted with another passphrase.
 */
export async function findHolder(options: MemoryOptions, wanted = false): Promise<Holder | null> {
  const request = { verb: 'memory', method: 'identify', wanted, proof: await proofFor(options) };
  const answer = await askHost(memoryStorePath(options), request, IDENTIFY_MS);
  return typeof answer === 'string' || !answer.ok
    ? null
    : (parseCallResult(answer)!.value as Holder);
}

/** Runs one call in the process that has the memory open. */
export async function callHolder(
  options: MemoryOptions,
  name: string,
  args: readonly unknown[],
): Promise<CallResult> {
  const method = markedMethod(name, args);
  const store = memoryStorePath(options);
  const proof = await proofFor(options);
  const sendRequest = async (request: object): Promise<CallResult> =>
    parseCallResult(await askHost(store, { verb: 'memory', proof, ...request }, ANSWER_MS));
  // Drop trailing undefined arguments, which JSON would turn into null.
  const given = args.slice(0, args.findLastIndex((each) => each !== undefined) + 1);
  const bytes = Buffer.from(JSON.stringify(given));
  if (bytes.length <= PART_BYTES) return sendRequest({ method, args: given });
  const upload = randomUUID();
  for (let at = 0; at < bytes.length; at += PART_BYTES) {
    if (
      (await sendRequest({
        method: 'upload',
        upload,
        part: bytes.toString('base64', at, at + PART_BYTES),
      })) === null
    ) {
      return null;
    }
  }
  return sendRequest({ method, upload, part: Math.ceil(bytes.length / PART_BYTES) });
}

/** Reassembles arguments that are too large for one request. */
class Uploads {
  readonly #pending = new Map<
    string,
    { readonly parts: Buffer[]; readonly expiry: NodeJS.Timeout }
  >();

  add(id: string, part: string): number {
    const upload = this.#pending.get(id) ?? {
      parts: [],
      expiry: setTimeout(() => this.#pending.delete(id), UPLOAD_EXPIRY_MS).unref(),
    };
    this.#pending.set(id, upload);
    upload.expiry.refresh();
    return upload.parts.push(Buffer.from(part, 'base64'));
  }

  /**
   * Returns the uploaded arguments, or null if parts are missing because they went to an earlier
   * holder.
   */
  take(id: string, count: number): unknown {
    const upload = this.#pending.get(id);
    this.#pending.delete(id);
    clearTimeout(upload?.expiry);
    return upload?.parts.length === count
      ? JSON.parse(Buffer.concat(upload.parts).toString())
      : null;
  }
}

/**
 * Converts the holder's answer to a result, or throws its error. A string `answer` describes why
 * the socket gave no answer.
 */
function parseCallResult(answer: Awaited<ReturnType<typeof askHost>>): CallResult {
  if (typeof answer === 'string') {
    // These mean that the holder is gone.
    if (/^(does not exist|cannot be reached|ended before)/.test(answer)) return null;
    throw new MemoryRefused(
      'unavailable',
      `the program that has this memory open ${answer.split(':')[0]}`,
    );
  }
  if (!answer.ok) throw new MemoryRefused('invalid', answer.detail);
  const refused = answer['refused'] as Pick<MemoryRefused, 'reason' | 'message'> | undefined;
  if (refused !== undefined) throw new MemoryRefused(refused.reason, refused.message);
  return answer['answered'] as CallResult;
}

async function proofFor(options: MemoryOptions): Promise<string> {
  await unlockClusterKey(options);
  return passphraseProof(resolvePassphrase(options));
}

function passphraseProof(passphrase: string): string {
  return digest(`skein memory command\n${passphrase}`).toString('hex');
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
