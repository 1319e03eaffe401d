/**
 * Chooses the idempotency key of a `learn` for an end user. Skein 0.3.0 used the key as given, so
 * all users shared it. A repeat of such a `learn` keeps that key. That release also did not link
 * common memories to their user.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { getField } from '../../../../core/kernel/index.ts';
import { type Envelope, messageIdentityKey } from '../../../../core/protocol/index.ts';
import { askHostActor } from '../../../../platform/ask.ts';
import {
  baseScopeName,
  isInstanceScope,
  isScopeOfUser,
  linkScope,
  parseRequester,
  resolveScopeName,
} from '../../../../features/memory/core/sharing/access.ts';
import type { MemoryHost } from '../../../../features/memory/shared/link.ts';
import { askMemory } from '../../../../features/memory/ask.ts';

interface Sender {
  readonly agent: string;
  /** The hash of the user's id. */
  readonly user: string;
  readonly idempotencyKey: string;
  /** The key in the user's namespace. */
  readonly scopedKey: string;
}

/** `send` sends the request with the given idempotency key. */
export async function learnForUser(
  host: MemoryHost,
  request: unknown,
  sender: Sender,
  send: (key: string) => Promise<memory.MemoryAnswer>,
): Promise<memory.MemoryAnswer> {
  const { agent, idempotencyKey, scopedKey } = sender;
  const earlier =
    (await host.findClaimed?.(agent, idempotencyKey)) ??
    (await findHandled(host, agent, idempotencyKey));
  if (earlier === null || !(await isOwn(host, earlier, request, sender))) return send(scopedKey);

  const answer = await send(idempotencyKey);
  return answer.ok ? ((await linkIfShared(host, answer.id!, sender.user)) ?? answer) : answer;
}

/**
 * Records that a shared memory was written for the user, which 0.3.0 did not. Returns the refusal
 * if there is one.
 */
async function linkIfShared(
  host: MemoryHost,
  id: string,
  user: string,
): Promise<memory.MemoryAnswer | null> {
  const shared = await askMemory(host, { ask: 'stored-common', ids: [id] });
  if (shared.length === 0 || (await isLinked(host, id, user))) return null;
  const link = { scope: linkScope(user), text: id };
  const answer = (await host.say(memory.LearnIntent, link, {
    source: host.address,
  })) as unknown as memory.MemoryAnswer;
  return answer.ok ? null : answer;
}

async function isLinked(host: MemoryHost, id: string, user: string): Promise<boolean> {
  const links = await askMemory(host, { ask: 'common-links', user });
  return links.some((one) => one.id === id);
}

/**
 * Whether `id`, which was stored under the key as given, is this user's memory. That also holds
 * after it was erased.
 */
async function isOwn(
  host: MemoryHost,
  id: string,
  request: unknown,
  sender: Sender,
): Promise<boolean> {
  const [scope] = await askMemory(host, { ask: 'scope-name', id });
  if (scope === undefined) return false;
  if (isInstanceScope(scope)) return isScopeOfUser(scope, sender.user);
  if (await isLinked(host, id, sender.user)) return true;
  // Any other memory names no user. It stands for this request only if it has the same text in the
  // same scope.
  const requested = getField(request, 'scope');
  if (typeof requested !== 'string') return false;
  if (
    baseScopeName(resolveScopeName(requested, parseRequester(sender.agent, '', new Set()))) !==
    baseScopeName(scope)
  ) {
    return false;
  }
  const stored = await askMemory(host, { ask: 'engram', id });
  return stored !== null && stored.text === getField(request, 'text');
}

/** The id of the memory that this host stored under the key, or null. */
async function findHandled(
  host: MemoryHost,
  agent: string,
  idempotencyKey: string,
): Promise<string | null> {
  const envelope = {
    type: memory.LearnIntent.type,
    source: agent,
    audience: host.address,
    idempotencyKey,
  } as Envelope;
  const key = messageIdentityKey({ idempotencyField: null }, envelope);
  const { reply } = await askHostActor(host, { kind: 'reply', key });
  const answer = JSON.parse(reply ?? 'null') as memory.MemoryAnswer | null;
  return answer?.ok === true ? (answer.id ?? null) : null;
}
