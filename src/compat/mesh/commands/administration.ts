/**
 * The commands that change a running mesh: heal, freeze, kill, add, exclude, calibrate, resolve and backup. With `plan`, they are
 * dry runs that only describe their effect.
 *
 * A `target` selects agents, such as `mesh`, `sector/7` or `class/D`, where a class (A to F) is a kind of agent, such as edge or
 * GPU. A *lost* agent is one that is offline. `catchUp` replays the broadcasts that agents have missed. A reply's `says` are its
 * output lines, and `next` suggests a follow-up command.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import { CLASSES } from '../core/index.ts';
import { usualMs } from '../io/index.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { count, pluralize, refused, replayLines } from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import { skillsWith } from '../live/start.ts';
import type { Line, MeshCommandRequest, MeshCommandReply } from './types.ts';
import { unknownTarget, countLost } from './replies.ts';

/** Rounds of latency measurement. This many let an agent's own measurements outweigh the defaults of its class. */
const MEASUREMENT_ROUNDS = 5;
const RECOVERY_WAIT_MS_MAX = 60_000;
const POLL_MS = 100;
const DETECTION_WAIT_MS_MAX = 5_000;

export class AdminCommands {
  readonly #mesh: LiveMesh;

  constructor(live: LiveMesh) {
    this.#mesh = live;
  }

  /**
   * Restarts the target's offline agents, reloads its quarantined agents and closes its circuit breakers, and waits for the
   * result. `ills` returns how many of each remain to be healed: `restart`, `reload` and `breakers`.
   */
  async heal(target: string, plan: boolean): Promise<MeshCommandReply> {
    const agents = this.#mesh.agentsOf(target);
    if (agents.length === 0) return unknownTarget(target);
    const lost = countLost(this.#mesh, agents);
    const { reload, breakers } = await this.#mesh.ills(target);
    if (lost + reload + breakers === 0) {
      if (plan) return { ok: true, says: [], data: { target, lost, reload, breakers } };
      await this.#mesh.catchUp(agents);
      return {
        ok: true,
        says: [
          {
            text: `nothing to heal in ${describeTarget(target)}: no agent is offline and no circuit breaker is open`,
            tone: 'strong',
          },
        ],
        data: { restarted: 0, left: 0 },
      };
    }
    const reloadText = reload > 0 ? `, reload ${pluralize(reload, 'quarantined agent')}` : '';
    const planText = `heal ${target} would restart ${pluralize(lost, 'agent')} and replay past broadcasts to them${reloadText}${breakers > 0 ? `, and close ${pluralize(breakers, 'open circuit breaker')}` : ''}; nothing else changes`;
    if (plan) return { ok: true, says: [{ text: planText }], data: { target, lost, reload, breakers } };
    const began = performance.now();
    const done = (await this.#mesh.operate({ action: 'heal', target })) as Awaited<ReturnType<LiveMesh['ills']>>;
    let stillOffline = lost;
    let loading = done.reload;
    while (performance.now() - began < RECOVERY_WAIT_MS_MAX) {
      const ills = await this.#mesh.ills(target);
      stillOffline = Math.max(ills.restart, countLost(this.#mesh, agents));
      loading = ills.reload;
      if (stillOffline + loading === 0) break;
      await new Promise((resolve) => void setTimeout(resolve, POLL_MS));
    }
    await this.#mesh.catchUp(agents);
    const tookMs = performance.now() - began;
    const remaining = stillOffline + loading;
    const says: Line[] = [
      { text: `${pluralize(lost - stillOffline, 'agent')} restarted` },
      ...replayLines(this.#mesh),
      ...(done.reload + done.breakers === 0
        ? []
        : [
            {
              text: `${pluralize(done.reload - loading, 'agent')} reloaded, ${pluralize(done.breakers, 'circuit breaker')} reset`,
              tone: 'dim',
            } as const,
          ]),
      remaining === 0
        ? { text: `${describeTarget(target)} restored in ${formatDuration(tookMs)}`, tone: 'strong' }
        : {
            text: `${pluralize(stillOffline, 'agent')} still offline and ${count(loading)} quarantined after ${formatDuration(tookMs)}; the mesh keeps retrying`,
            tone: 'alarm',
          },
    ];
    return {
      ok: remaining === 0,
      says,
      data: { ...done, target, restarted: lost - stillOffline, left: remaining, tookMs: Math.round(tookMs) },
    };
  }

  async freeze(command: 'freeze' | 'thaw', target: string, plan: boolean): Promise<MeshCommandReply> {
    const agents = this.#mesh.agentsOf(target);
    if (agents.length === 0) return unknownTarget(target);
    if (command === 'freeze' && /^(class|host)\//.test(target)) {
      return refused(`cannot freeze ${target}: pass mesh, sector/N, cluster/N or agent/N`, 'skein help mesh');
    }
    const { underWay, frozen } = await this.#mesh.status();
    const planText =
      command === 'freeze'
        ? `freeze ${target}: ${pluralize(agents.length, 'agent')} get no new work; ${pluralize(underWay.length, 'operation')} in progress will finish, and state is kept`
        : `thaw ${target}: ${pluralize(agents.length, 'agent')} can take new work`;
    // The id of a halt that covers the target. A thaw cannot lift a halt.
    const haltId = command === 'thaw' ? this.#mesh.heldBy(target) : null;
    if (haltId !== null) {
      return refused(`${target} is stopped by ${haltId}; end that with: skein resume ${haltId}`, 'skein halt --list');
    }
    // A thaw ends only a freeze of exactly its target. If the target's agents are frozen only under another name, such as their
    // sector, they would stay frozen, so refuse. `covered` has a 1 for each agent that those other freezes cover.
    const others = command === 'thaw' && target !== 'mesh' ? frozen.filter((each) => each !== target) : [];
    const covered = frozen.includes(target) || others.length === 0 ? null : this.#mesh.frozenOf(others);
    if (covered !== null && agents.some((agent) => covered[agent] === 1)) {
      return refused(`${target} has no freeze of its own; thaw what is frozen: ${others.join(', ')}`, 'skein mesh thaw TARGET');
    }
    if (plan) return { ok: true, says: [{ text: planText }], data: { target, agents: agents.length, underWay, frozen } };
    if (command === 'thaw' && frozen.length === 0) {
      return { ok: true, says: [{ text: 'nothing is frozen', tone: 'dim' }], data: { frozen } };
    }
    const result = await this.#mesh.operate({ action: command, target });
    const next = command === 'freeze' ? `skein mesh thaw ${target === 'mesh' ? '' : target}`.trim() : '';
    return { ok: true, says: [{ text: planText.replace(`${command} ${target}: `, ''), tone: 'strong' }], data: result, next };
  }

  /** Kills a host thread with all its agents, and measures how long the mesh takes to notice and to restart them. */
  async #killHost(target: string, plan: boolean): Promise<MeshCommandReply> {
    const agents = this.#mesh.agentsOf(target);
    if (agents.length === 0) return refused(`${target} does not exist in this mesh`, 'skein top');
    if (plan) {
      return {
        ok: true,
        says: [{ text: `would kill the thread of ${describeTarget(target)} and its ${pluralize(agents.length, 'agent')}` }],
      };
    }
    const began = performance.now();
    this.#mesh.fail(Number(target.slice('host/'.length)));
    const waitUntil = async (done: () => boolean): Promise<number> => {
      while (!done() && performance.now() - began < RECOVERY_WAIT_MS_MAX) {
        await new Promise((resolve) => void setTimeout(resolve, 1));
      }
      return performance.now() - began;
    };
    const noticedMs = await waitUntil(() => countLost(this.#mesh, agents) > 0);
    const backMs = await waitUntil(() => countLost(this.#mesh, agents) === 0);
    const remaining = countLost(this.#mesh, agents);
    // `usualMs` is null exactly if the agents run the user's module. A module's state is lost with its thread.
    const runsModule = usualMs(this.#mesh.work) === null;
    await this.#mesh.catchUp();
    return {
      ok: remaining === 0,
      says: [
        {
          text: `killed the thread of ${describeTarget(target)}: ${pluralize(agents.length, 'agent')} offline, detected after ${formatDuration(noticedMs)}`,
          tone: 'strong',
        },
        remaining === 0
          ? {
              text: `thread restarted; all agents were back after ${formatDuration(backMs)}${runsModule ? '' : ' with their state'}`,
            }
          : { text: `${pluralize(remaining, 'agent')} still offline after ${formatDuration(backMs)}`, tone: 'alarm' },
        ...(runsModule ? replayLines(this.#mesh) : []),
      ],
      data: { agents: agents.length, left: remaining, noticedMs: Math.round(noticedMs), backMs: Math.round(backMs) },
    };
  }

  /** Kills the target's agents, or `percent` percent of them, to test recovery. */
  async kill(target: string, percent: number | undefined, plan: boolean): Promise<MeshCommandReply> {
    if (target.startsWith('host/')) return this.#killHost(target, plan);
    const all = this.#mesh.agentsOf(target).filter((agent) => !this.#mesh.picture.isLost(agent));
    // A percentage picks evenly spaced agents, the same ones each time.
    const agents =
      percent === undefined ? all : all.filter((_, i) => Math.floor(((i + 1) * percent) / 100) > Math.floor((i * percent) / 100));
    if (this.#mesh.agentsOf(target).length === 0) return unknownTarget(target);
    if (agents.length === 0) return refused(`no agent is running in ${target}`, 'skein status mesh');
    if (plan) {
      return {
        ok: true,
        says: [
          { text: `would kill ${pluralize(agents.length, 'agent')} of ${describeTarget(target)}; they would lose their state` },
        ],
        data: { agents: agents.length },
      };
    }
    const began = performance.now();
    this.#mesh.kill(agents);
    // The mesh's coordinator is not told about the kill. Wait until it learns of the loss from the hosts.
    let noticed = 0;
    while (noticed < agents.length && performance.now() - began < DETECTION_WAIT_MS_MAX) {
      await new Promise((resolve) => void setTimeout(resolve, POLL_MS / 4));
      noticed = Math.max(noticed, countLost(this.#mesh, agents));
    }
    const tookMs = Math.round(performance.now() - began);
    // Keep a snapshot of all agents for the mesh's report.
    this.#mesh.remember(`${pluralize(agents.length, 'agent')} of ${describeTarget(target)} killed`);
    return {
      ok: true,
      says: [
        { text: `${pluralize(agents.length, 'agent')} of ${describeTarget(target)} killed`, tone: 'strong' },
        { text: `the mesh detected ${count(noticed)} of them after ${formatDuration(tookMs)}`, tone: 'dim' },
      ],
      data: { killed: agents.length, noticed, tookMs },
      next: `skein heal ${target}`,
    };
  }

  async add({ count: agents = 1_000, target, existing = false }: MeshCommandRequest, plan: boolean): Promise<MeshCommandReply> {
    const agentClass = (target?.startsWith('class/') === true ? target.slice(6) : 'A') as mesh.Operate['agent_class'];
    // A cluster has 30 agents.
    const clusters = Math.ceil(agents / 30);
    if (plan) {
      return {
        ok: true,
        says: [
          {
            text: `would add ${pluralize(agents, 'agent')} of class ${agentClass} in ${existing ? 'free slots of existing clusters, then in new clusters' : pluralize(clusters, 'new cluster')}, in the sectors with the fewest agents`,
          },
        ],
        data: { agents, clusters },
      };
    }
    const done = (await this.#mesh.operate({
      action: 'add',
      target: 'mesh',
      count: agents,
      agent_class: agentClass!,
      where: existing ? 'existing' : 'new',
    })) as { firstAgent: number; newClusters: number };
    const began = performance.now();
    const fresh = Uint32Array.from({ length: agents }, (_, i) => done.firstAgent + i);
    while (countLost(this.#mesh, fresh) > 0 && performance.now() - began < RECOVERY_WAIT_MS_MAX) {
      await new Promise((resolve) => void setTimeout(resolve, POLL_MS));
    }
    const reportedMs = performance.now() - began;
    await this.#mesh.catchUp();
    await this.#mesh.measurePaths(MEASUREMENT_ROUNDS);
    const clustersText = done.newClusters === 0 ? 'existing clusters' : pluralize(done.newClusters, 'new cluster');
    return {
      ok: true,
      says: [
        {
          text: `agents ${done.firstAgent} to ${done.firstAgent + agents - 1} joined ${clustersText}; all reported in after ${formatDuration(reportedMs)}`,
          tone: 'strong',
        },
        { text: `measured the path to each agent ${MEASUREMENT_ROUNDS} times, for routing`, tone: 'dim' },
      ],
      data: { ...done, agents, size: this.#mesh.size },
    };
  }

  /** Excludes a class from a capability or includes it again. This also applies to agents that join later. */
  async exclude({ verb, target = '', capability = '' }: MeshCommandRequest, plan: boolean): Promise<MeshCommandReply> {
    const action = verb === 'exclude' ? 'exclude' : 'include';
    const agentClass = target.replace(/^class\//i, '').toUpperCase();
    const skills = skillsWith(this.#mesh.programs)[CLASSES.indexOf(agentClass as never)]?.map((each) => each.capability);
    if (skills === undefined || capability === '') {
      return refused(`${action} needs a class (A to F) and a capability`, `skein mesh ${action} D inference`);
    }
    if (!skills.includes(capability)) {
      return refused(
        `class ${agentClass} does not have the capability ${capability}; it has ${skills.join(', ')}`,
        `skein mesh ${action} ${agentClass} ${skills[0]}`,
      );
    }
    const agents = this.#mesh.agentsOf(`class/${agentClass}`).length;
    const effectText = action === 'exclude' ? `no more ${capability} work` : `${capability} work again`;
    if (plan) {
      return {
        ok: true,
        says: [
          { text: `${pluralize(agents, 'agent')} of class ${agentClass}, and any that join later, would get ${effectText}` },
        ],
        data: { agents },
      };
    }
    const done = await this.#mesh.operate({ action, target: `class/${agentClass}`, capability });
    return {
      ok: true,
      says: [{ text: `class ${agentClass} gets ${effectText}`, tone: 'strong' }],
      data: done,
      next: action === 'exclude' ? `skein mesh include ${agentClass} ${capability}` : '',
    };
  }

  /**
   * Measures all agents' latency again. It also lets the target's latency estimates be updated again. The mesh stops updating
   * (freezes) a cluster's estimates when all its agents change speed at once.
   */
  async calibrate(target: string): Promise<MeshCommandReply> {
    const done = (await this.#mesh.operate({ action: 'calibrate', target })) as { clusters?: number };
    const rounds = await this.#mesh.measure(MEASUREMENT_ROUNDS);
    const status = await this.#mesh.status();
    return {
      ok: true,
      says: [
        {
          text: `measured every agent ${rounds} times: mean impedance ${formatDuration(status.meanImpedanceMs)}`,
          tone: 'strong',
        },
        ...((done.clusters ?? 0) === 0
          ? []
          : [{ text: `estimates unfrozen for ${pluralize(done.clusters!, 'cluster')}`, tone: 'dim' } as const]),
      ],
      data: { ...done, rounds, meanImpedanceMs: status.meanImpedanceMs },
    };
  }

  async backup(file: string): Promise<MeshCommandReply> {
    const done = await this.#mesh.backup(file);
    const says = [
      {
        text: `backed up ${pluralize(done.agents, 'agent')} and ${pluralize(done.records, 'record')} to ${file} (${Math.ceil(done.bytes / 1_000)} kB)`,
        tone: 'strong',
      },
    ] as const;
    return { ok: true, says, data: done, next: `skein mesh down && skein mesh restore ${file}` };
  }

  /** Records an operator's decision on a conflict. */
  async resolve({ target = '', text = '' }: MeshCommandRequest): Promise<MeshCommandReply> {
    const done = (await this.#mesh.operate({ action: 'resolve', target: `conflict/${target}`, note: text })) as {
      readonly conflicts: number;
    };
    if (done.conflicts === 0) return refused(`there is no open conflict with id ${target}`, 'skein mesh conflicts --open');
    return { ok: true, says: [{ text: `conflict ${target} resolved: ${text}`, tone: 'strong' }], data: done };
  }
}

function describeTarget(target: string): string {
  return target === 'mesh' ? 'the mesh' : target;
}
