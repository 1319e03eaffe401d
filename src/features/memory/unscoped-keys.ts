/**
 * Recognises the repeat of a `learn` that Skein 0.3.0 stored for an end user. That release used an idempotency key as given, so
 * all users shared it.
 */
import { host as hostContracts, memory } from '../../core/contracts/index.ts';
import { getField } from '../../core/kernel/index.ts';
import { type Envelope, messageIdentityKey } from '../../core/protocol/index.ts';
import { baseScopeName, isInstanceScope, isScopeOfUser, parseRequester, resolveScopeName } from './core/access.ts';
import type { MemoryHost } from './shared/link.ts';

interface Sender {
  readonly agent: string;
  /** The hash of the user's id. */
  readonly user: string;
  readonly idempotencyKey: string;
}

/** Whether the key, as given, has already stored this user's memory. That also holds after the memory was erased. */
export async function repeatsUnscopedLearn(host: MemoryHost, request: unknown, sender: Sender): Promise<boolean> {
  const id = (await host.findClaimed?.(sender.agent, sender.idempotencyKey)) ?? (await findHandled(host, sender));
  if (id === null) return false;
  const [scope] = (await host.ask(memory.MEMORY_ROOM, { ask: 'scope-name', id })) as readonly string[];
  if (scope === undefined) return false;
  if (isInstanceScope(scope)) return isScopeOfUser(scope, sender.user);
  // A memory of any other scope names no user. It stands for this request only if it has the same text in the same scope.
  const requested = getField(request, 'scope');
  if (typeof requested !== 'string') return false;
  if (baseScopeName(resolveScopeName(requested, parseRequester(sender.agent, '', new Set()))) !== baseScopeName(scope))
    return false;
  const stored = (await host.ask(memory.MEMORY_ROOM, { ask: 'engram', id })) as memory.EngramRecord | null;
  return stored !== null && stored.text === getField(request, 'text');
}

/** The id of the memory that this host stored under the key, or null. */
async function findHandled(host: MemoryHost, { agent, idempotencyKey }: Sender): Promise<string | null> {
  const envelope = { type: memory.LearnIntent.type, source: agent, audience: host.address, idempotencyKey } as Envelope;
  const key = messageIdentityKey({ idempotency: 'id' }, envelope);
  const { reply } = (await host.ask(hostContracts.HOST_ACTOR, { kind: 'reply', key })) as { readonly reply: string | null };
  const answer = JSON.parse(reply ?? 'null') as memory.MemoryAnswer | null;
  return answer?.ok === true ? (answer.id ?? null) : null;
}
