/**
 * The client side of consensus: proposes a universal memory (one that all agents see) to the
 * consensus group, and polls the memory actor for the outcome. The group is a fixed set of
 * replicas. A proposal is agreed once a quorum of them has signed it. Facts with the same subject
 * and relation answer the same "question", and compete with each other.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { memory, memorySync } from '../../../core/contracts/index.ts';
import { checkArgument, checkOptions, is, type OptionRules } from '../../../core/kernel/index.ts';
import type { Agreement, ConsensusOptions } from './consensus-options.ts';
import type { ProposalStatus } from '../core/index.ts';
import { memberIndex, questionKey, REPLACES, type Group } from '../core/consensus/group.ts';
import { MemoryRefused } from '../errors.ts';
import type { MemoryIdentity } from '../keys.ts';
import type { CheckedOptions } from '../options.ts';
import type { MemoryRecords } from '../records.ts';
import type { MemoryRequests } from '../client/requests.ts';
import type { MemoryHost } from '../shared/link.ts';
import { askMemory } from '../ask.ts';

const CONSENSUS_MS = 10_000;
// Below the timeout of a command that another process forwards to this one.
export const CONSENSUS_MS_MAX = 300_000;
const SIGNATURE_SYNC_MS = 500;
const POLL_MS = 2;
const POLL_MS_MAX = 50;

const aTimeout = is.integer(0, CONSENSUS_MS_MAX);
const RULES: OptionRules<ConsensusOptions> = {
  timeoutMs: aTimeout,
  replaces: is.matching(/^[0-9a-f]{16}\.[0-9a-z]{1,7}$/, 'a memory id'),
  idempotencyKey: is.text,
};

interface Parts {
  readonly host: MemoryHost;
  readonly requests: MemoryRequests;
  readonly records: MemoryRecords;
  readonly identity: MemoryIdentity;
  readonly group: Group | null;
  readonly options: CheckedOptions;
}

export class Proposals {
  readonly #parts: Parts;
  #signatureSync: Promise<unknown> | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** Stores the proposal and returns its id. */
  async propose(
    content: memory.LearnRequest,
    options: ConsensusOptions,
    agent: string,
  ): Promise<string> {
    checkArgument('learnWithConsensus', 'said', content, is.object);
    checkOptions<ConsensusOptions>('learnWithConsensus', options, RULES);
    const { replaces, idempotencyKey } = options;
    const { scope = 'universal', links = [] } = content;
    checkArgument('learnWithConsensus', 'scope', scope, is.oneOf('universal'));
    checkArgument('learnWithConsensus', 'links', links, is.listOf(is.object));
    const disconnected = this.#connectionProblem(this.#group());
    if (disconnected !== null) {
      throw new MemoryRefused('invalid', `nothing was proposed: ${disconnected}`);
    }
    if (replaces !== undefined) await this.#checkReplaced(content, replaces);
    const request = {
      ...content,
      scope,
      links: replaces === undefined ? links : [...links, { kind: REPLACES, to: replaces }],
    };
    // Send the request directly instead of through `learn`, which would also wait for other
    // replicas to hold the write. If that wait failed, the caller would never get the proposal's
    // id.
    const answer = await this.#parts.requests.say(
      memory.LearnIntent,
      request,
      agent,
      idempotencyKey,
    );
    if (!answer.ok) throw new MemoryRefused(answer.reason, answer.message);
    return answer.id!;
  }

  /** Polls until the proposal is agreed, another proposal has won, or the timeout has passed. */
  async agreement(id: string, options: Pick<ConsensusOptions, 'timeoutMs'>): Promise<Agreement> {
    checkArgument('agreement', 'id', id, is.string);
    checkOptions('agreement', options, { timeoutMs: aTimeout });
    const { timeoutMs = CONSENSUS_MS } = options;
    const group = this.#group();
    const start = performance.now();
    for (let polls = 0; ; polls++) {
      // `standing` asks for the current status of a proposal.
      const status = await askMemory(this.#parts.host, { ask: 'standing', id });
      if (status === null) {
        throw new MemoryRefused('not-found', `this host has no universal memory ${id}`);
      }
      const waited = performance.now() - start;
      // Also wait for the stored record to show the agreement. `recall` reads that record, which
      // can lag a few turns behind the actor.
      const isAgreed = status.isAgreed && this.#parts.records.engram(id)?.proposed === false;
      if (isAgreed && polls > 0) await this.#syncSignatures(status.signers);
      if (isAgreed || status.winner !== null || (waited >= timeoutMs && !status.isAgreed)) {
        return this.#describe(id, status, group, timeoutMs);
      }
      await sleep(Math.min(POLL_MS + waited / 20, POLL_MS_MAX));
    }
  }

  /**
   * Sends the collected signatures to the other signers now, because this process may close its
   * memory right after the agreement. A signer that is down gets them later.
   */
  async #syncSignatures(signers: readonly string[]): Promise<void> {
    const { host, requests } = this.#parts;
    const sync = (peer: string): Promise<unknown> =>
      requests.requestEvent(
        memorySync.SyncIntent,
        { scope: 'universal', peer },
        () => `sync ${peer} universal`,
        SIGNATURE_SYNC_MS,
      );
    // The answers to concurrent syncs with one peer cannot be told apart, so callers share the one
    // in progress.
    this.#signatureSync ??= Promise.allSettled(
      signers.filter((each) => each !== host.address).map(sync),
    ).finally(() => {
      this.#signatureSync = null;
    });
    await this.#signatureSync;
  }

  #describe(
    id: string,
    { isAgreed, winner, signers, obstacles }: ProposalStatus,
    group: Group,
    timeoutMs: number,
  ): Agreement {
    const { protocol, members, quorum } = group;
    const known = { id, winner, signers, quorum };
    const signed = `${signers.length} of ${members.length} members have signed it`;
    if (isAgreed) {
      return {
        ...known,
        status: 'agreed',
        detail: `memory ${id} is agreed by ${protocol}: ${signed}`,
      };
    }
    if (winner !== null) {
      const detail = `memory ${id} was not agreed: the group has decided on memory ${winner} for this subject. To change that, propose a memory that replaces it`;
      return { ...known, status: 'lost', detail };
    }
    const causes = [this.#connectionProblem(group) ?? [], obstacles].flat();
    const why = causes.length === 0 ? '' : ` (${causes.join('; ')})`;
    const detail = `memory ${id} reached no quorum within ${timeoutMs} ms: ${signed}, and ${protocol} needs ${quorum}${why}. It stays proposed and is not recalled, but may still be agreed when enough members are back`;
    return { ...known, status: 'proposed', detail };
  }

  /** Throws unless `id` is an agreed memory about the same question as the new fact. */
  async #checkReplaced(
    { subject = null, relation = null }: Partial<memory.EngramRecord | memory.LearnRequest>,
    id: string,
  ): Promise<void> {
    const isText =
      typeof subject === 'string' && (relation === null || typeof relation === 'string');
    const question = isText ? questionKey({ subject, relation }) : null;
    if (question === null) {
      throw new MemoryRefused('invalid', `only a fact with a subject can replace memory ${id}`);
    }
    const known = this.#parts.records.engram(id);
    if (known?.scope === 'universal' && !known.proposed && questionKey(known) === question) return;
    // The `chain` query lists every memory that was ever decided for the question.
    if ((await askMemory(this.#parts.host, { ask: 'chain', question })).includes(id)) return;
    throw new MemoryRefused(
      'not-found',
      `this member knows no agreed memory ${id} about "${subject}", so it cannot be replaced`,
    );
  }

  #group(): Group {
    const { group, options } = this.#parts;
    if (group !== null) return group;
    throw new MemoryRefused(
      'invalid',
      `the memory in ${options.home} has no consensus group: pass the consensus option to openMemory, or run skein memory group`,
    );
  }

  /** Returns why this process cannot take part in the group, or null if it can. */
  #connectionProblem(group: Group): string | null {
    const { protocol, members } = group;
    const { nats, peers, bus } = this.#parts.options;
    const { address, keys } = this.#parts.identity;
    if (memberIndex(group, address, keys.publicKey) === -1) {
      return `${address} lacks the address or signing key of a member`;
    }
    if (protocol === 'raft' && nats === undefined) {
      return 'raft needs a JetStream cluster, but the memory was opened without the nats option or --nats';
    }
    const isAlone = members.length > 1 && peers !== 'machine' && bus === undefined;
    return isAlone
      ? 'the process that has the memory open is not connected to the other members'
      : null;
  }
}

/** Builds the error for a proposal that is not agreed. */
export function notAgreedError(agreement: Agreement): MemoryRefused {
  return new MemoryRefused(
    agreement.status === 'lost' ? 'denied' : 'unavailable',
    agreement.detail,
    agreement,
  );
}
