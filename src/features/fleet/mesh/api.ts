/** `FleetMesh` over any way to reach a fleet's mesh service: it checks the arguments, and turns calls into requests. */
import { randomUUID } from 'node:crypto';
import { checkArgument, checkOptions, is, type OptionRules, TIMER_MS_MAX } from '../../../core/kernel/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { anAction } from '../../flow/agent.ts';
import { acceptPayload } from '../../flow/payloads.ts';
import type { ActRequest } from '../../mesh/core/index.ts';
import { unlessAborted } from '../abort.ts';
import type { GatherMethod } from './gather-method.ts';
import { aContractType, anyLabels } from './member-lines.ts';
import type { ActOptions, ActResult, FleetMesh, MeshMember } from './types.ts';

const CANCEL_MS = 5_000;

/** Each may be repeated. */
export type MeshRequest = { readonly op: 'mesh' } & (
  | { readonly do: 'act'; readonly request: ActRequest; readonly local: boolean }
  | { readonly do: 'cancel'; readonly id: string }
  | { readonly do: 'members' }
  | { readonly do: 'heal'; readonly members?: readonly string[] | undefined }
);

export interface MeshClient extends FleetMesh {
  /** `act` for a caller that does not have the contract. Only the fleet and its members validate the payload. */
  actByType(type: string, payload: unknown, options?: ActOptions): Promise<ActResult>;
}

const someNames = is.listOf(is.text, 1);
const ACT_RULES: OptionRules<ActOptions> = {
  members: someNames,
  labels: anyLabels,
  at: is.rule('a Date or milliseconds since the epoch, at most 24 days ahead', (at) => {
    const ms = at instanceof Date ? at.getTime() : at;
    return typeof ms === 'number' && ms > 0 && ms < Date.now() + TIMER_MS_MAX;
  }),
  quorum: is.rule('a share above 0 and at most 1, such as 0.95', (share) => typeof share === 'number' && share > 0 && share <= 1),
  windowMs: is.number(0, TIMER_MS_MAX),
  timeoutMs: is.number(1, TIMER_MS_MAX),
  marginMs: is.number(0, TIMER_MS_MAX),
  local: is.boolean,
  idempotencyKey: is.matching(/^[^\p{C}]{1,200}$/u, '1 to 200 printable characters'),
  signal: is.rule('an AbortSignal', (value) => value instanceof AbortSignal),
};

export function meshOver(
  send: (request: MeshRequest, signal?: AbortSignal) => Promise<unknown>,
  gather: GatherMethod,
): MeshClient {
  const act = async (
    action: string,
    contract: Contract | null,
    payload: unknown,
    options: ActOptions = {},
  ): Promise<ActResult> => {
    checkOptions<ActOptions>('act', options, ACT_RULES);
    const { idempotencyKey: id = randomUUID(), signal, at, local = false, quorum = 1, ...others } = options;
    const how = JSON.parse(JSON.stringify({ ...others, at: at instanceof Date ? at.getTime() : at })) as Partial<ActRequest>;
    const request = { ...how, id, action, quorum, payload: acceptPayload(payload, action, contract) };
    signal?.throwIfAborted();
    try {
      return (await unlessAborted(send({ op: 'mesh', do: 'act', request, local }, signal), signal)) as ActResult;
    } catch (error) {
      if (signal?.aborted === true) await send({ op: 'mesh', do: 'cancel', id }, AbortSignal.timeout(CANCEL_MS)).catch(() => {});
      throw error;
    }
  };
  return {
    gather,
    async act(contract, payload, options) {
      checkArgument('act', 'contract', contract, anAction);
      return act(contract.type, contract, payload, options);
    },
    async actByType(type, payload, options) {
      checkArgument('act', 'type', type, aContractType);
      return act(type, null, payload, options);
    },
    members: () => send({ op: 'mesh', do: 'members' }) as Promise<readonly MeshMember[]>,
    async heal(members) {
      checkArgument('heal', 'members', members, is.optional(someNames));
      return (await send({ op: 'mesh', do: 'heal', members })) as readonly string[];
    },
  };
}
