/**
 * Runs the instances of one acting agent in its fleet's process. An acting agent takes part in
 * coordinated actions: it prepares, and then commits at a target time. Each instance joins the
 * sector, the process's coordinator of the mesh, as a member.
 *
 * `MemberHost` is the members' side of the protocol, as a state machine. `Driver` runs it in real
 * time, and `ActionRunner` calls the agent's functions.
 */
import { randomUUID } from 'node:crypto';
import type { Acting } from '../engine/definition/actions.ts';
import { type HostEffect, type HostInput, MemberHost } from './core/index.ts';
import { Driver } from './driver.ts';
import { AGENT_LABEL } from './members/member-info.ts';
import { ActionRunner } from './action-runner.ts';
import type { Sector } from './sector.ts';

const SPIN_LIMIT_MS = 5_000;

export interface AgentHost {
  /** Resolves once the sector coordinator has accepted all instances. */
  readonly joined: Promise<void>;
  close(): Promise<void>;
}

export function hostAgent(
  sector: Sector,
  agent: string,
  acting: Acting,
  node: string | null,
): AgentHost {
  const { handlers, actions, instances, spinLimitMs = SPIN_LIMIT_MS } = acting;
  const { clock, guard } = sector;
  const warn = (detail: string): void => sector.warn(detail);
  const joined = Promise.withResolvers<void>();
  let pendingJoins = instances ?? 1;
  const runner = new ActionRunner({
    handlers: sector.spending.reports.wrapHandlers(handlers),
    actions,
    clock,
    spinLimitMs,
    warn,
    spend: sector.spending.reports.add,
    report: (input) => driver.handle(input),
    checkVetoes({ id, action, payload }) {
      const reason = guard.createVeto({ id, type: action, payload })(agent);
      return reason === null ? null : () => reason;
    },
  });
  const perform = (effect: HostEffect): void => {
    if (effect.type === 'send') link.send(effect.frame);
    else if ('operation' in effect) runner.perform(effect);
    else if ((pendingJoins -= effect.names.length) <= 0) joined.resolve();
  };
  const driver: Driver<HostInput, HostEffect> = new Driver(
    new MemberHost({ incarnation: randomUUID() }),
    clock,
    perform,
    'exact',
  );
  const link = sector.attach({
    receive: (frame) => driver.handle({ type: 'frame', frame }),
    dropped: (reason) =>
      joined.reject(new Error(`the agent ${agent} cannot join the mesh: ${reason}`)),
  });
  const spec = {
    actions: actions.map(({ type }) => type),
    labels: { ...sector.labels, ...acting.labels, [AGENT_LABEL]: agent },
  };
  for (let number = 1; number <= (instances ?? 1); number += 1) {
    const name = `${agent}${instances === undefined ? '' : `.${number}`}${node === null ? '' : `@${node}`}`;
    driver.handle({ type: 'join', member: { name, ...spec } });
  }
  return {
    joined: joined.promise,
    close() {
      joined.resolve();
      driver.close();
      link.detach();
      return runner.close('the fleet is stopping');
    },
  };
}
