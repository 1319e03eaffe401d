/**
 * Completes the item of a handler that has returned: its state, its ledger entry, its result and
 * the messages that it has emitted. A *gated* message is one whose contract has `risk: 'gated'`. It
 * must pass the host's policy gate before it is routed.
 */
import type { Json } from '../../../../../core/kernel/index.ts';
import type { Context } from '../../../../../core/ports/index.ts';
import { packTrace, sampledIds } from '../../../../../core/ports/trace-context.ts';
import { deleteUnhashedState } from '../../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
import { OUTPUT_AGENT } from '../approvals.ts';
import type { Budgets } from '../limits/budgets.ts';
import type { CanaryReleases } from '../canary-releases.ts';
import type { Item } from '../items.ts';
import { applyShardCommand } from '../retirements.ts';
import { poolGroup } from '../limits/key-limits.ts';
import { reportLeftovers } from '../reports/leftovers.ts';
import { isSystemAgent, WHOLE } from '../plan.ts';
import { type Emitted, findUndeclared, type Completed, type FlowMessage } from './run-payload.ts';
import { userHash } from '../../../../../core/protocol/user-key.ts';
import { entityRequestType } from '../entities.ts';
import { isKeyedByUser } from '../retention/erasure.ts';
import { type StateChange, stateOwner, type States } from '../state.ts';
import { linkToUser, linkState } from '../retention/user-index.ts';
import { inheritedOptions, type Workload } from '../workload.ts';
import { encodeSession, pickUser, withUser } from '../users.ts';
import type { ColdEffects } from '../tables.ts';
import { COUNT_TABLE } from '../reports/status.ts';

const AUDITED_TYPES_MAX = 256;

interface RunRecords {
  readonly canaries: CanaryReleases;
  readonly budgets: Budgets;
  readonly states: States;
}

export class Completions {
  /**
   * Counts the gated messages that were emitted. Until the host's next turn such a message is in no
   * queue, although it is unfinished work.
   */
  gatedSent = 0;
  readonly #workload: Workload;
  readonly #runs: RunRecords;
  /** The shards, by the names of their scalers. */
  readonly #scaledShards: ReadonlyMap<string, string>;

  constructor(work: Workload, runs: RunRecords) {
    this.#workload = work;
    this.#runs = runs;
    this.#scaledShards = new Map(
      work.options.agents.flatMap(({ name, scaler }) =>
        scaler === undefined ? [] : [[scaler, name] as const],
      ),
    );
  }

  isScaler(agent: string): boolean {
    return this.#scaledShards.has(agent);
  }

  findInvalid(item: Item, emitted: readonly Emitted[], { state }: Completed): string | null {
    const work = this.#workload;
    const { agent } = work.queueFor(item);
    for (const { type, data } of emitted) {
      const undeclared = findUndeclared(agent, type);
      if (undeclared !== null) return undeclared;
      const contract = work.contracts.get(type)!;
      if (!contract.check(data)) {
        return `${agent.name} emitted an invalid ${type}: ${contract.explain(data).join('; ')}`;
      }
    }
    if (state === undefined || work.laneFor(item) !== item.id) return null;
    return `${agent.name} set its state for a message without an ordering key: give the contract an orderingKey, or the agent order: 'all'`;
  }

  /**
   * Completes an item. The completion, the new state and everything that was emitted go into one
   * transaction. In the ledger entry, `took` is the input's type and `said` the emitted types.
   */
  complete(
    item: Item,
    emitted: readonly Emitted[],
    done: Completed,
    context: Context,
    out: ColdEffects,
  ): void {
    const work = this.#workload;
    const { now } = context;
    const { address, until } = work.options;
    const { agent, correlation, edition: version, type: inputType, from, at } = item.record;

    this.#runs.canaries.judge(item, now - from, true, now, out);
    if (done.state !== undefined) {
      this.changeState(
        item,
        done.state,
        deleteUnhashedState(agent, work.laneFor(item), done, out),
        out,
      );
    }

    const emittedTypes = emitted.slice(0, AUDITED_TYPES_MAX).map(({ type }) => type);
    const { trace } = item;
    const ids = sampledIds(trace);
    const body: Record<string, Json> = {
      agent,
      took: inputType,
      message: item.id,
      said: emittedTypes,
      tries: item.failures + 1,
      ...ids,
    };
    if (emitted.length > emittedTypes.length) body['said_count'] = emitted.length;
    if (version !== undefined) body['edition'] = version;
    if (item.record.instance !== undefined) body['instance'] = item.record.instance;
    if (item.record.usage !== undefined) body['usage'] = item.record.usage;
    if (done.steps !== undefined) body['steps'] = done.steps;
    if (done.results !== undefined) body['results'] = done.results;
    out.audit({ kind: 'decision', body });

    if (done.leftovers !== undefined) reportLeftovers(work, item, done.leftovers, now, out);
    work.event(item, 'completed', {}, out);
    if (agent === OUTPUT_AGENT) work.publish(item.message!, out);
    work.finish(
      item,
      { value: this.#applyScaling(item, context, out) ?? done.result ?? null },
      context,
      out,
    );

    const source = work.agentAddress(agent);
    const isEntity = emitted.length > 0 && work.offers(agent, entityRequestType(agent));
    for (const { type, data, held, workId, ttl } of emitted) {
      const contract = work.contracts.get(type)!;
      // A gated message goes to the host's policy gate, which allows it, trims it or makes it a
      // dead letter. If it passes, it comes back to this actor.
      if (contract.risk === 'gated') {
        this.gatedSent += 1;
        const { user } = withUser({ data, correlation, ...pickUser(item.record) }, contract);
        if (user !== undefined && user !== item.record.user) {
          linkToUser(user, 'cause', item.id, out);
        }
        work.partition?.spans.linger(correlation, now, out);
        const traceparent = packTrace(trace);
        const about = {
          correlation,
          causation: correlation,
          traceparent,
          session: encodeSession(item.record.user, workId, ttl),
        };
        out.send({ contract, data, audience: address, subject: agent, ...about });
      } else {
        let message: FlowMessage = {
          id: context.nextId(),
          type,
          data,
          source,
          time: now,
          correlation,
          causation: item.id,
          approvals: [],
          ...trace,
          ...pickUser(item.record),
          ...(workId !== undefined && { workId }),
        };
        if (isEntity) message = this.#detach(item, message, context, out);
        let options = inheritedOptions(item);
        if (ttl !== undefined) options = { ...options, ttl };
        if (!isSystemAgent(agent) && work.emittedKeys.keyFor(message) !== undefined) {
          options = { ...options, mayBeDuplicate: true };
        }
        work.route(message, { from: agent, isHeld: held === true, options }, context, out);
      }

      // A message of the contract `until` ends the flow's end-to-end latency, which began when the
      // input arrived.
      const input = type === until?.type ? work.followed.get(correlation) : undefined;
      if (input !== undefined) this.#recordLatency(WHOLE, Math.max(0, now - input.at), out);
    }

    // The clock may have been set back since an earlier incarnation accepted the message.
    const latency = Math.max(0, now - at);
    work.series.completed(agent, latency, now, out);
    this.#recordLatency(agent, latency, out);
  }

  changeState(item: Item, change: StateChange, parts: number, out: ColdEffects): void {
    const { agent, user } = item.record;
    const { owner } = stateOwner(agent, this.#workload.laneFor(item));
    this.#runs.states.change(owner, change, parts, out);
    if (this.#workload.hasUsers || user !== undefined) linkState(owner, user, out);
  }

  /**
   * Makes an entity's event an input of its own, so that cancelling or erasing the message that
   * changed the entity leaves it alone. It keeps its user only if the entity is that user's own.
   */
  #detach(
    item: Item,
    { user, ...event }: FlowMessage,
    context: Context,
    out: ColdEffects,
  ): FlowMessage {
    const work = this.#workload;
    const { agent, correlation } = item.record;
    const id = work.newInputId(context);
    // A cycle of messages that passes through the entity still counts as one.
    const followed = work.followed.get(correlation);
    if (followed !== undefined) Object.assign(work.trackInput(id, followed.at), followed);
    out.audit({
      kind: 'decision',
      body: { agent, message: item.id, started: id, type: event.type },
    });
    const isOwn =
      user !== undefined &&
      isKeyedByUser(stateOwner(agent, work.laneFor(item)).owner, userHash(user));
    return { ...event, id, correlation: id, ...(isOwn && { user }) };
  }

  /** If the item is a message for the scaler of a shard, applies it and returns its result. */
  #applyScaling({ record, message }: Item, context: Context, out: ColdEffects): Json {
    const shard = this.#scaledShards.get(record.agent);
    if (shard === undefined) return null;
    const outcome = applyShardCommand(this.#workload, shard, message!.data, context, out);
    if (outcome !== null) return outcome;
    const turn = {
      context,
      out,
      isOverBudget: this.#runs.budgets.isPaused(shard, context.now, out),
    };
    return this.#workload.keyLimits.pools.get(poolGroup(shard))?.apply(message!.data, turn) ?? null;
  }

  #recordLatency(name: string, ms: number, out: ColdEffects): void {
    out.put(COUNT_TABLE, name, this.#workload.counters.done(name, ms));
    out.measure(`skein_flow_ms{class="${name}"}`, ms);
  }
}
