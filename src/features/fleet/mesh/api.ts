/**
 * Implements `FleetMesh`, the public API for coordinated actions and gathers, on top of any
 * transport to a fleet's mesh service. It validates the arguments and turns calls into requests.
 */
import { randomUUID } from 'node:crypto';
import { checkArgument, checkOptions, is } from '../../../core/kernel/index.ts';
import { type Contract, userKey } from '../../../core/protocol/index.ts';
import { anAction } from '../engine/definition/member-rules.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import type { ActRequest, MeshHealth } from './core/index.ts';
import { unlessAborted } from '../client/abort.ts';
import {
  ACT_RULES,
  CASCADE_RULES,
  checkCombination,
  findAway,
  someNames,
  type VerbTransport,
} from './requests.ts';
import { findNewActOption } from './require-upgrade.ts';
import type { CascadeListing, PhaseFields } from './cascade.ts';
import type { ChoosingGather } from './gather/gather-method.ts';
import { aContractType, aMemberName } from './members/member-lines.ts';
import { routingMethods } from './routing/routing-methods.ts';
import type {
  ActOptions,
  ActResult,
  CascadeOptions,
  CascadeResult,
  FleetMesh,
  MeshMember,
  RevokedKey,
} from './types.ts';
import type { MeshDelegateOptions, MeshDelegateResult } from './verb-types.ts';
import { activeTrace } from '../../../platform/tracing/spans.ts';

const CANCEL_MS = 5_000;

export interface MeshClient extends FleetMesh {
  /**
   * Like `act`, for a caller that has only the contract's type. The payload is then validated only
   * by the fleet and its members.
   */
  actByType(type: string, payload: unknown, options?: ActOptions): Promise<ActResult>;
  cascadeByType(type: string, payload: unknown, options?: CascadeOptions): Promise<CascadeResult>;
  /** The `delegate` of `forUser(user)`. */
  delegateFor(
    user: string,
    task: string,
    options?: MeshDelegateOptions,
  ): Promise<MeshDelegateResult>;
}

/**
 * Builds the API on `send`, which delivers a request to the mesh service. `findExhausted` describes
 * an exhausted budget of the calling handler, so that a cascade can stop between phases.
 */
export function meshFromTransport(
  send: VerbTransport['send'],
  gather: ChoosingGather,
  findExhausted?: () => Promise<string | null>,
): MeshClient {
  const act = async (
    action: string,
    contract: Contract | null,
    payload: unknown,
    options: ActOptions = {},
    from?: string,
    phase?: PhaseFields,
  ): Promise<ActResult> => {
    checkOptions<ActOptions>('act', options, ACT_RULES);
    checkCombination('act', options);
    const {
      idempotencyKey: id = randomUUID(),
      signal,
      at,
      local = false,
      quorum = 1,
      ...others
    } = options;
    const serialized = JSON.parse(
      JSON.stringify({ ...others, at: at instanceof Date ? at.getTime() : at }),
    ) as Partial<ActRequest>;
    const request = {
      ...serialized,
      ...phase,
      id,
      action,
      quorum,
      payload: acceptPayload(payload, action, contract),
    };
    signal?.throwIfAborted();
    try {
      // A node that would ignore one of the options does not know this `op`, and so refuses the
      // request.
      const op = findNewActOption(request) === undefined ? 'mesh-2' : 'mesh-routing';
      const sending = send({ op, do: 'act', request, local, trace: activeTrace(), from }, signal);
      return (await unlessAborted(sending, signal)) as ActResult;
    } catch (error) {
      if (signal?.aborted === true) {
        await send({ op: 'mesh', do: 'cancel', id }, AbortSignal.timeout(CANCEL_MS)).catch(
          () => {},
        );
      }
      throw error;
    }
  };
  const cascade = async (
    type: string,
    payload: unknown,
    options: CascadeOptions = {},
  ): Promise<CascadeResult> => {
    checkOptions<CascadeOptions>('cascade', options, CASCADE_RULES);
    checkCombination('cascade', options);
    const { runCascade } = await import('./cascade.ts');
    return runCascade(type, options, {
      findExhausted,
      act: (actOptions, phase) => act(type, null, payload, actOptions, undefined, phase),
      members: (outline) =>
        send(
          { op: 'mesh', do: 'members', action: type, ...(outline && { outline }) },
          options.signal,
        ) as Promise<CascadeListing>,
      findAway: (scope) => findAway(send, { ...scope, action: type }, options.signal),
      hasBegun: (id) => send({ op: 'mesh', do: 'begun', id }, options.signal) as Promise<boolean>,
    });
  };
  const transport: VerbTransport = {
    send: (request, signal) => unlessAborted(send(request, signal), signal),
    gather,
    act: (contract, ...others) => act(contract.type, contract, ...others),
  };
  return {
    ...routingMethods(send),
    gather,
    broadcast: async (text, options) =>
      (await import('./verbs.ts')).broadcast(transport, text, options),
    ask: async (text, options) => (await import('./verbs.ts')).ask(transport, text, options),
    delegate: async (text, options) =>
      (await import('./verbs.ts')).delegate(transport, text, options),
    delegateFor: async (user, text, options) =>
      (await import('./verbs.ts')).delegate(transport, text, options, userKey(user)),
    async cascade(contract, payload, options) {
      checkArgument('cascade', 'contract', contract, anAction);
      return cascade(contract.type, acceptPayload(payload, contract.type, contract), options);
    },
    async cascadeByType(type, payload, options) {
      checkArgument('cascade', 'type', type, aContractType);
      return cascade(type, acceptPayload(payload, type), options);
    },
    async act(contract, payload, options) {
      checkArgument('act', 'contract', contract, anAction);
      return act(contract.type, contract, payload, options);
    },
    async actByType(type, payload, options) {
      checkArgument('act', 'type', type, aContractType);
      return act(type, null, payload, options);
    },
    members: () => send({ op: 'mesh', do: 'members' }) as Promise<readonly MeshMember[]>,
    status: () => send({ op: 'mesh', do: 'status' }) as Promise<MeshHealth>,
    async clear(contract) {
      checkArgument(
        'clear',
        'contract',
        contract,
        typeof contract === 'string' ? aContractType : anAction,
      );
      const type = typeof contract === 'string' ? contract : contract.type;
      return (await send({ op: 'mesh-2', do: 'clear', type })) as readonly string[];
    },
    async quarantine(members) {
      checkArgument('quarantine', 'members', members, someNames);
      return (await send({ op: 'mesh', do: 'quarantine', members })) as readonly string[];
    },
    async resolve(member, note) {
      checkArgument('resolve', 'member', member, is.text);
      checkArgument(
        'resolve',
        'note',
        note,
        is.matching(/^(?=.*\S)[^\p{C}]{1,500}$/u, '1 to 500 printable characters'),
      );
      await send({ op: 'mesh-2', do: 'resolve', member, note });
    },
    publicKey: () => send({ op: 'mesh-2', do: 'public-key' }) as Promise<string>,
    async register(name, url) {
      checkArgument('register', 'name', name, aMemberName);
      checkArgument('register', 'url', url, is.text);
      await send({ op: 'mesh-2', do: 'register', name, url });
    },
    async revoke(targets) {
      checkArgument('revoke', 'targets', targets, someNames);
      return (await send({ op: 'mesh', do: 'revoke', targets })) as readonly RevokedKey[];
    },
    async heal(members) {
      checkArgument('heal', 'members', members, is.optional(someNames));
      return (await send({ op: 'mesh', do: 'heal', members })) as readonly string[];
    },
  };
}
