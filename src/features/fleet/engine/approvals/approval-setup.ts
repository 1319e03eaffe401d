/**
 * Connects a flow's approvals to its host: wraps the policy gate, verifies and delivers operators'
 * decisions, calls `onApproval`, and reports metrics for approvals and budgets.
 *
 * The user's program can supply a Cedar policy that applies in addition to the host's active
 * policy. The code calls it the `restriction`, or the program's *own policy*.
 */
import { basename, dirname, join } from 'node:path';
import { flow } from '../../../../core/contracts/index.ts';
import type { PolicyGate } from '../../../../core/governance/index.ts';
import { type Json, errorMessage } from '../../../../core/kernel/index.ts';
import type { HostCommands } from '../../../../platform/host-commands.ts';
import { CannotStart, type OpenHost } from '../../../../platform/open-host.ts';
import { loadRestriction, type Vocabulary } from '../../../../platform/policy/restriction.ts';
import type { Gate, RecordWrite } from '../../../../core/ports/index.ts';
import { parseRecordValue } from '../../../../core/ports/tables.ts';
import type { Contract, Envelope, Refusal } from '../../../../core/protocol/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import { HaltRecordError } from '../../../../runtime/embedded/halt/register.ts';
import { FlowGate, PolicyNames } from './approval-gate.ts';
import { type Approvers, findForgery, readApprovers } from './approval-signature.ts';
import {
  type ApprovalRequest,
  readFlowApprovals,
  toApprovalRequest,
  pendingApprovals,
} from './approval-store.ts';
import {
  APPROVAL_TABLE,
  type ApprovalDecision,
  type ApprovalRecord,
  TOOL_TYPE,
} from '../core/approvals.ts';
import { BUDGET_TABLE, type BudgetStatus, budgetStatus } from '../core/limits/budgets.ts';
import { FLOW_ACTOR } from '../core/plan.ts';
import { loadPayload, readPayloadSync } from '../storage/payloads.ts';
import { BLOB_CACHE } from '../../../../runtime/embedded/blobs.ts';

export type { ApprovalRequest };

const SIGNATURES_KEPT = 1000;

interface AgentContracts {
  readonly name: string;
  readonly inputs: readonly Contract[];
  readonly outputs: readonly Contract[];
  readonly offers?: readonly Contract[];
  readonly actions?: readonly Contract[];
  readonly profile?: { readonly trust?: number };
}

export interface ApprovalOptions {
  readonly name: string;
  readonly address: string;
  readonly agents: readonly AgentContracts[];
  readonly inputs: readonly Contract[];
  readonly outputs: readonly Contract[];
  /** Cedar text or a file that applies in addition to the active policy. */
  readonly restriction?: string | URL | undefined;
  /**
   * The blob store, if the flow is a partition of a cluster. The gate reads payloads synchronously,
   * so the blobs that it needs must also be cached in the folder `blob-cache` of the host's
   * directory.
   */
  readonly clusterBlobs?: Blobs | undefined;
  readonly onApproval?: ((request: ApprovalRequest) => unknown) | undefined;
}

export interface ApprovalSetup {
  readonly wrapGate: (gate: Gate, home: string) => Gate;
  /** Rejects a decision that no operator has signed, before it is journaled. */
  readonly screen: (envelope: Envelope) => Refusal | null;
  readonly commands: (say: OpenHost['say']) => HostCommands;
  readonly onCommitted: (writes: readonly RecordWrite[], loaded: boolean) => void;
  readonly gauges: () => Iterable<readonly [name: string, value: number]>;
  /**
   * Whether an emitted output or a tool call must be held for a policy verdict, or a policy objects
   * to a signal for `receiver`.
   */
  readonly holds: (agent: string, type: string, data: Json, receiver?: string) => boolean;
  readonly pending: () => Promise<readonly ApprovalRequest[]>;
}

/** @throws CannotStart if the program's own policy is invalid. */
export function setUpApprovals(options: ApprovalOptions): ApprovalSetup {
  const { address, outputs, onApproval, clusterBlobs } = options;
  const name = options.name.split('/')[0]!; // a partition is `<fleet>/<number>`
  const names = new PolicyNames(address, name);
  const vocabulary = buildVocabulary(options, names);
  const restriction = loadOwnPolicy({ ...options, name }, vocabulary);
  const outputTypes = new Set(outputs.map(({ type }) => type));

  /** The undecided requests, by message id. */
  const waiting = new Map<string, ApprovalRecord>();
  /**
   * The signatures of the most recently applied decisions. In a cluster, a decision whose reply was
   * lost is sent again, and the repeat must count as a success.
   */
  const applied = new Set<string>();
  const accounts = new Map<string, BudgetStatus>();
  let gate: FlowGate | null = null;
  let home = '';

  const store = (): string => join(home, 'hosts', basename(address), 'store.db');
  const approvers = (): Approvers | null => {
    try {
      return readApprovers(home, undefined, clusterBlobs !== undefined);
    } catch (error) {
      if (!(error instanceof HaltRecordError)) throw error;
      return null;
    }
  };

  const load = (stored: Json): Json =>
    readPayloadSync(
      join(dirname(store()), clusterBlobs === undefined ? 'blobs' : BLOB_CACHE),
      stored,
    );
  const requestFor = async (record: ApprovalRecord): Promise<ApprovalRequest> => {
    const { data } = record.message;
    return toApprovalRequest(
      name,
      record,
      clusterBlobs === undefined
        ? load(data)
        : await loadPayload(clusterBlobs, data, 'the message'),
    );
  };

  const notify = async (record: ApprovalRecord): Promise<void> => {
    await Promise.resolve(); // call back outside the host's turn
    await onApproval?.(await requestFor(record));
  };

  // Updates `waiting` and `applied` from a committed approval record, and calls `onApproval` for a
  // new undecided request. `loaded` means that the record was only read from the store, so the
  // request is not new.
  const track = (messageId: string, record: ApprovalRecord | null, loaded: boolean): void => {
    if (record?.decision != null) applied.add(record.decision.signature);
    if (applied.size > SIGNATURES_KEPT) applied.delete(applied.values().next().value!);
    // The record was deleted, or has a decision.
    if (record?.decision !== null) return void waiting.delete(messageId);
    if (!loaded && !waiting.has(messageId)) {
      notify(record).catch((error: unknown) =>
        process.emitWarning(`onApproval failed for ${record.id}: ${errorMessage(error)}`),
      );
    }
    waiting.set(messageId, record);
  };

  return {
    wrapGate(active, directory) {
      home = directory;
      return (gate = new FlowGate({
        active,
        restriction,
        names,
        types: new Set(vocabulary.messages.map(({ contract }) => contract.type)),
        outputs: outputTypes,
        load,
        // The list of operators is stored in the halt file. If that is unreadable, `approvers()` is
        // null and only the signature is checked. That is safe: the key was checked when the
        // decision arrived, and no handler starts while the halt file is unreadable.
        findForgery: (decision) => findForgery(decision, approvers()),
      }));
    },

    screen({ type, data }) {
      if (type !== flow.ApproveIntent.type) return null;
      const operators = approvers();
      const problem = !flow.ApproveIntent.check(data)
        ? 'it is malformed'
        : operators === null
          ? 'the list of operators cannot be read'
          : findForgery(data, operators);
      return problem === null
        ? null
        : { reason: 'bad-signature', detail: `the decision does not count: ${problem}` };
    },

    commands: (say) => ({
      async approval({ decision }) {
        if (!flow.ApproveIntent.check(decision)) {
          return { ok: false, detail: flow.ApproveIntent.explain(decision).join('; ') };
        }
        const signed: ApprovalDecision = decision;
        const correlation = waiting.get(signed.message)?.message.correlation;
        const sendOptions = {
          priority: 0,
          ...(correlation === undefined ? {} : { correlation, causation: correlation }),
        } as const;
        try {
          const { refused } = (await say(flow.ApproveIntent, decision, sendOptions)) as {
            readonly refused?: string;
          };
          const isRepeated = clusterBlobs !== undefined && applied.has(signed.signature);
          return refused === undefined || isRepeated
            ? { ok: true }
            : { ok: false, detail: refused };
        } catch (error) {
          return { ok: false, detail: errorMessage(error) };
        }
      },
    }),

    onCommitted(writes, loaded) {
      if (loaded) waiting.clear();
      for (const { actor, table, key, value } of writes) {
        if (actor !== FLOW_ACTOR) continue;
        if (table === APPROVAL_TABLE) {
          track(key, value === null ? null : parseRecordValue(APPROVAL_TABLE, value), loaded);
        } else if (table === BUDGET_TABLE && value !== null) {
          accounts.set(key, budgetStatus(JSON.parse(value) as Json));
        }
      }
    },

    *gauges() {
      yield ['skein_flow_approvals_waiting', waiting.size];
      for (const [who, { exhausted, total }] of accounts) {
        yield [`skein_flow_budget_exhausted{class="${who}"}`, Number(exhausted)];
        yield [`skein_flow_spent_tokens{class="${who}"}`, total.tokens];
        yield [`skein_flow_spent_usd{class="${who}"}`, total.usd];
      }
    },

    holds: (agent, type, data, receiver) =>
      (receiver !== undefined || outputTypes.has(type) || type === TOOL_TYPE) &&
      gate?.objectsTo(agent, type, data, receiver) === true,
    pending: async () =>
      clusterBlobs === undefined
        ? pendingApprovals([readFlowApprovals(store())])
        : Promise.all([...waiting.values()].toSorted((a, b) => a.at - b.at).map(requestFor)),
  };
}

/** A gate that evaluates only the fleet's own policy, or null if the fleet has none. */
export function fleetRestriction(options: ApprovalOptions): PolicyGate | null {
  return loadOwnPolicy(
    options,
    buildVocabulary(options, new PolicyNames(options.address, options.name)),
  );
}

function loadOwnPolicy(
  { name, restriction }: ApprovalOptions,
  vocabulary: Vocabulary,
): PolicyGate | null {
  if (restriction === undefined) return null;
  const loaded = loadRestriction(`fleet ${name}`, restriction, vocabulary);
  if (!loaded.ok) throw new CannotStart(loaded.problem);
  return loaded.value;
}

/**
 * Describes the flow's messages, with their possible senders and receivers, and its handlers. The
 * program's own policy is validated against this. `names.outside` is the principal for everything
 * outside the flow, and for Skein's built-in agents.
 */
function buildVocabulary(
  { agents: all, inputs: flowInputs, outputs: flowOutputs }: ApprovalOptions,
  names: PolicyNames,
): Vocabulary {
  const agents = all
    .filter(({ name }) => names.agent(name) !== names.outside)
    .map(({ name, inputs, outputs, offers = [], actions = [] }) => ({
      name,
      who: names.agent(name),
      inputs: [...inputs, ...offers, ...actions],
      outputs,
      offers,
    }));
  const offered = agents.flatMap(({ offers }) => offers);
  const tools = all.flatMap(({ inputs }) => inputs.filter(({ type }) => type === TOOL_TYPE));
  // Any agent, and the program itself, can call a contract that is offered.
  const parties = [
    ...agents,
    { who: names.outside, inputs: [...flowOutputs, ...tools], outputs: flowInputs },
  ].map(({ who, inputs, outputs }) => ({
    who,
    inputs,
    outputs: [...outputs, ...offered, ...tools],
  }));
  const contracts = new Map(
    parties.flatMap(({ inputs, outputs }) => [...inputs, ...outputs]).map((one) => [one.type, one]),
  );
  const principalsWith = (side: 'inputs' | 'outputs', type: string): string[] =>
    parties
      .filter((one) => one[side].some((contract) => contract.type === type))
      .map(({ who }) => who);
  return {
    messages: [...contracts].map(([type, contract]) => {
      const senders = principalsWith('outputs', type);
      const isOffered = offered.some((one) => one.type === type);
      return {
        contract,
        senders: senders.length > 0 ? senders : [names.outside],
        receivers: principalsWith('inputs', type),
        isOffered,
      };
    }),
    isForeignAgent: (name) =>
      /^agent:[a-z\d-]+\/./.test(name) && !name.startsWith(`agent:${names.fleet}/`),
    trust: new Map([
      [names.outside, 1],
      ...all.map(({ name, profile }) => [names.agent(name), profile?.trust ?? 1] as const),
    ]),
    handlers: agents.map(({ name, who, inputs }) => ({
      activity: `flow.${name}`,
      agent: who,
      inputs,
    })),
  };
}
