/** Uses a memory that another process has open, over that host's command socket. Only the same operating system user can reach it. */
import { createHash, timingSafeEqual } from 'node:crypto';
import { memory } from '../../contracts/index.ts';
import { messageOf } from '../../kernel/index.ts';
import { askHost, type HostCommands } from '../../platform/host-commands.ts';
import type { Contract } from '../../protocol/index.ts';
import type { Memory } from './client.ts';
import { MemoryRefused } from './errors.ts';
import { personAgent } from './names.ts';

const ANSWER_MS = 120_000; // an erasure rewrites files

/** Their arguments and results are JSON. */
const METHODS = [
  'recall',
  'scopes',
  'conflicts',
  'resolve',
  'offers',
  'accept',
  'stats',
  'federations',
  'federateEncrypted',
  'admit',
  'revoke',
  'archivedBefore',
  'settled',
] as const;

const INTENTS: readonly Contract[] = [
  memory.LearnIntent,
  memory.ResolveIntent,
  memory.PromoteIntent,
  memory.ShareIntent,
  memory.EraseIntent,
];

/** The part of a memory that `skein memory` needs. */
export type MemoryAccess = Pick<Memory, (typeof METHODS)[number] | 'agent' | 'card' | 'say' | 'close'>;

/** The serving side. Requests are made as the memory's own agent, except that the user is the author of what they teach it. */
export function memoryCommands(ready: Promise<Memory>, scrubbed: () => Promise<void>, passphrase: string): HostCommands {
  const call = async (method: unknown, args: readonly unknown[]): Promise<unknown> => {
    const opened = await ready;
    if (method === 'identify') return { agent: opened.agent, card: opened.card };
    const name = METHODS.find((one) => one === method);
    if (name !== undefined) return (opened[name] as (...given: readonly unknown[]) => unknown)(...args);
    const contract = method === 'say' ? INTENTS.find(({ type }) => type === args[0]) : undefined;
    if (contract === undefined) throw new Error('the program that has this memory open does not support this command');
    const answer = await opened.say(contract, args[1], contract === memory.LearnIntent ? personAgent() : opened.agent);
    if (contract === memory.EraseIntent) await opened.settled().then(scrubbed);
    return answer;
  };
  return {
    memory: async ({ method, args, proof }) => {
      try {
        if (passphrase !== '' && !timingSafeEqual(digest(String(proof)), digest(proofOf(passphrase))))
          throw new MemoryRefused('denied', 'this memory is encrypted: set SKEIN_MEMORY_KEY to its passphrase');
        return { ok: true, value: await call(method, Array.isArray(args) ? args : []) };
      } catch (error) {
        return error instanceof MemoryRefused
          ? { ok: true, refused: { reason: error.reason, message: error.message } }
          : { ok: false, detail: messageOf(error) };
      }
    },
  };
}

/** Null if no process serves the memory with this store. Throws `MemoryRefused` if it is encrypted with another passphrase. */
export async function connectMemory(store: string, passphrase: string): Promise<MemoryAccess | null> {
  const proof = proofOf(passphrase);
  const first = await askHost(store, { verb: 'memory', method: 'identify', proof });
  if (typeof first === 'string' || !first.ok) return null;
  const call = async (method: string, args: readonly unknown[]): Promise<unknown> =>
    valueOf(await askHost(store, { verb: 'memory', method, args, proof }, ANSWER_MS));
  return {
    ...(valueOf(first) as Pick<Memory, 'agent' | 'card'>),
    ...(Object.fromEntries(METHODS.map((method) => [method, (...args: unknown[]) => call(method, args)])) as unknown as Pick<
      Memory,
      (typeof METHODS)[number]
    >),
    say: (contract, data) => call('say', [contract.type, data]) as Promise<memory.MemoryAnswer>,
    close: async () => {},
  };
}

function valueOf(answer: Awaited<ReturnType<typeof askHost>>): unknown {
  if (typeof answer === 'string') throw new MemoryRefused('unavailable', `the program that has this memory open ${answer}`);
  if (!answer.ok) throw new MemoryRefused('invalid', answer.detail);
  const refused = answer['refused'] as Pick<MemoryRefused, 'reason' | 'message'> | undefined;
  if (refused !== undefined) throw new MemoryRefused(refused.reason, refused.message);
  return answer['value'];
}

function proofOf(passphrase: string): string {
  return digest(`skein memory command\n${passphrase}`).toString('hex');
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
