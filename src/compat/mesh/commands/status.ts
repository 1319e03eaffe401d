/**
 * The read-only commands of a running mesh: the status of the mesh and its parts, top, KPIs, conflicts and the daily check. A
 * reply's `says` are its output lines, and `next` suggests a follow-up command.
 *
 * A *conflict* is a mismatch between what an agent received and what it already knows. It is *escalated* if it is open and either
 * critical or overdue.
 *
 * An operator may follow up in natural language, such as "heal it". The status commands therefore call `Conversation.about` to
 * set what "it" refers to, and may suggest an action that the operator can confirm.
 */
import { checklistLine, kpiLines } from '../../../features/mesh/kpis.ts';
import { type ConflictType, INCIDENTS_MAX, type Job, STRATEGY } from '../core/index.ts';
import { contextText } from '../io/index.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import {
  agentLines,
  alertLines,
  conflictLines,
  escalatedLines,
  behindLines,
  askedLines,
  activityLines,
  count,
  incidentText,
  pluralize,
  panel,
  refused,
  resolveCommand,
  ITEMS_SHOWN_MAX,
  formatClockTime,
  trendLines,
  urgentLine,
} from '../format.ts';
import type { LiveMesh } from '../live-mesh.ts';
import type { OperationPicture } from '../monitor.ts';
import type { Conversation } from '../conversation.ts';
import type { Line, MeshCommandRequest, MeshCommandReply, MeshTop, MeshLive } from './types.ts';
import { countLost } from './replies.ts';

const CONFLICT_TYPES = Object.keys(STRATEGY) as readonly ConflictType[];
/** The text of the operations that only measure latency. */
const MEASUREMENT_TEXT = 'measure';
/** How long after an operation's target time all its commit reports can be assumed to have arrived. */
const SETTLED_MS = 300;
/** An agent is slow if its impedance exceeds the mesh's mean both by this factor and by `SLOW_MS`. */
const SLOW_FACTOR = 2;
const SLOW_MS = 200; // smaller increases are normal on a busy machine
const TREND_MINUTES = 60;
const DAY_MINUTES = 1_440;
const DAY_MS = DAY_MINUTES * 60_000;

export class StatusCommands {
  readonly #mesh: LiveMesh;
  readonly #conversation: Conversation;

  constructor(mesh: LiveMesh, conversation: Conversation) {
    this.#mesh = mesh;
    this.#conversation = conversation;
  }

  async status(): Promise<MeshCommandReply> {
    const status = await this.#mesh.status();
    this.#conversation.about(['mesh']);
    const { alerts, context } = this.#mesh;
    const asked = await this.#openQuestions();
    const says = [
      ...panel(status, Date.now()),
      ...behindLines(this.#mesh.behind),
      ...escalatedLines(status, Date.now()),
      ...alertLines(alerts),
      ...askedLines(asked),
    ];
    return { ok: true, says, data: { ...status, alerts, asked, context: contextText(context) } };
  }

  async sector(target: string): Promise<MeshCommandReply> {
    if (target.startsWith('class/')) return refused('status takes mesh, sector/N, cluster/N or agent/N', 'skein status mesh');
    const number = Number(/^sector\/(\d+)$/.exec(target)?.[1] ?? NaN);
    const sector = Number.isNaN(number) ? null : await this.#mesh.sector(number);
    if (sector === null) return refused(`${target} does not exist in this mesh`, 'skein status mesh');
    const { members, meanImpedanceMs, quarantined, breaker, slowest } = sector;
    const lost = countLost(this.#mesh, this.#mesh.agentsOf(target));
    const active = members - lost - quarantined;
    const { meanImpedanceMs: meshMeanMs, frozen } = await this.#mesh.status();
    const isFrozen = frozen.includes('mesh') || frozen.includes(target);
    const slow = slowest.filter(({ impedanceMs }) => impedanceMs > Math.max(SLOW_FACTOR * meshMeanMs, meshMeanMs + SLOW_MS));
    this.#conversation.about(
      [target],
      slow.map(({ agent }) => agent),
    );
    const open = sector.clusters.filter((cluster) => cluster.breaker !== 'closed');
    const says: Line[] = [
      { text: `sector ${number}: ${count(active)} of ${pluralize(members, 'agent')} active`, tone: 'strong' },
      ...(active === 0
        ? []
        : [
            {
              text: `mean impedance (time to be ready) ${formatDuration(meanImpedanceMs)}; mesh average ${formatDuration(meshMeanMs)}`,
              tone: 'dim',
            } as const,
          ]),
      ...(isFrozen ? [{ text: 'frozen: no new work until it is thawed', tone: 'strong' } as const] : []),
      ...(quarantined > 0 ? [{ text: `${pluralize(quarantined, 'agent')} quarantined`, tone: 'conflict' } as const] : []),
      ...(breaker !== 'closed' ? [{ text: `circuit breaker: ${breaker}`, tone: 'alarm' } as const] : []),
      ...open
        .slice(0, ITEMS_SHOWN_MAX)
        .map(({ cluster, breaker: state }) => ({ text: `cluster ${cluster}: circuit breaker ${state}`, tone: 'alarm' }) as const),
      ...sector.urgent.slice(0, ITEMS_SHOWN_MAX).map(urgentLine),
      ...trendLines((await this.#mesh.history(number, TREND_MINUTES)) ?? [], Date.now(), active / members),
    ];
    let next = '';
    if (lost > 0 || open.length > 0) {
      says.push({ text: `${pluralize(lost, 'agent')} offline; heal restarts agents and closes circuit breakers` });
      says.push(this.#conversation.suggestHeal(target));
      next = `skein heal ${target}`;
    } else if (slow.length > 0) {
      const named = slow
        .slice(0, ITEMS_SHOWN_MAX)
        .map(({ agent, impedanceMs }) => `agent ${agent} (${formatDuration(impedanceMs)})`);
      says.push({ text: `slow: ${named.join(', ')}` }, this.#conversation.suggestRouteAround(slow.map(({ agent }) => agent)));
    } else if (isFrozen) {
      next = `skein mesh thaw ${target}`;
    } else {
      says.push({ text: 'no problems found', tone: 'dim' });
    }
    return { ok: true, says, data: sector, next };
  }

  async cluster(target: string): Promise<MeshCommandReply> {
    const [first] = this.#mesh.agentsOf(target);
    const firstAgent = first === undefined ? null : await this.#mesh.agent(first);
    const found = (await this.#mesh.sector(firstAgent?.sector ?? -1))?.clusters.find(
      ({ cluster }) => cluster === firstAgent?.cluster,
    );
    if (firstAgent === null || found === undefined) return refused(`${target} does not exist in this mesh`, 'skein status mesh');
    this.#conversation.about([target]);
    const { cluster, active, members, lead, p95Ms, breaker, isFrozen } = found;
    const says: Line[] = [
      {
        text: `cluster ${cluster} of sector ${firstAgent.sector}: ${active} of ${pluralize(members, 'agent')} active`,
        tone: 'strong',
      },
      { text: `lead: agent ${lead}; p95 time to be ready: ${formatDuration(p95Ms)}`, tone: 'dim' },
      { text: `circuit breaker: ${breaker}`, tone: breaker === 'closed' ? 'dim' : 'alarm' },
      ...(isFrozen
        ? [
            {
              text: `all its agents changed speed together, so its estimates are frozen until you run: skein mesh calibrate ${target}`,
              tone: 'conflict',
            } as const,
          ]
        : []),
    ];
    return { ok: true, says, data: found };
  }

  async agent(target: string): Promise<MeshCommandReply> {
    const agent = await this.#mesh.agent(Number(target.slice('agent/'.length)));
    if (agent === null) return refused(`${target} does not exist in this mesh`, 'skein status mesh');
    this.#conversation.about([target]);
    return { ok: true, says: agentLines(agent), data: agent };
  }

  async #openQuestions(): Promise<readonly Job[]> {
    return (await this.#mesh.jobs(true, Infinity)).filter(({ state }) => state === 'asked');
  }

  /** The data for `skein top`. `inHand` is the work in progress. */
  async top(): Promise<MeshCommandReply> {
    const figures = await this.#mesh.figures();
    const inHand = await this.#mesh.inHand(10);
    const status = await this.#mesh.status();
    // In the timings of an operation, `offUs` has percentiles of the commits' offsets from the target time, in microseconds.
    const shown = this.#lastOperation();
    const last =
      shown === null
        ? null
        : {
            verb: shown.verb === 'sync' ? 'broadcast' : shown.verb,
            text: shown.text,
            at: shown.target,
            told: shown.invited,
            inWindow: shown.inWindow,
            windowMs: shown.windowMs,
            timed: shown.timed !== false,
            lateMs: shown.offUs === null || shown.timed === false ? null : shown.offUs.p50 / 1_000,
          };
    const top: MeshTop = {
      at: Date.now(),
      startedAt: this.#mesh.startedAt,
      synthetic: this.#mesh.synthetic,
      status,
      figures,
      inHand,
      asked: await this.#openQuestions(),
      sectors: this.#mesh.sectors,
      last,
      incidents: await this.#mesh.incidents(10),
    };
    return {
      ok: true,
      says: [
        ...panel(status, Date.now()),
        ...escalatedLines(status, Date.now()),
        ...alertLines(this.#mesh.alerts),
        ...activityLines(figures, inHand),
      ],
      data: top,
    };
  }

  /**
   * The last finished operation that a user started. Latency measurements and replays of missed broadcasts (`catch-up`) do not
   * count.
   */
  #lastOperation(): OperationPicture | null {
    const isShown = ({ text, target, operation }: OperationPicture): boolean =>
      text !== MEASUREMENT_TEXT && !operation.startsWith('catch-up') && target < Date.now() - SETTLED_MS;
    return this.#mesh.picture.operations.find(isShown) ?? null;
  }

  /** The data for the web console. `moment` is a snapshot of all agents. */
  async live(): Promise<MeshLive> {
    const status = await this.#mesh.status();
    const incidents = await this.#mesh.incidents(10);
    const asked = await this.#openQuestions();
    const { startedAt, synthetic } = this.#mesh;
    return {
      at: Date.now(),
      startedAt,
      synthetic,
      status,
      incidents,
      asked,
      moment: this.#mesh.moment(),
      last: this.#lastOperation(),
    };
  }

  async kpis(): Promise<MeshCommandReply> {
    const kpis = await this.#mesh.kpis();
    return { ok: true, says: kpiLines(kpis.rows), data: kpis };
  }

  async conflicts({
    target = 'mesh',
    type,
    hours,
    open,
    before,
    count: limit = 50,
  }: MeshCommandRequest): Promise<MeshCommandReply> {
    const agent = /^agent\/(\d+)$/.exec(target)?.[1];
    if (agent === undefined && target !== 'mesh') {
      return refused(
        `cannot list conflicts of ${target}: pass an agent, or no target for all conflicts`,
        'skein mesh conflicts agent/812',
      );
    }
    const known = CONFLICT_TYPES.find((each) => each === type?.toUpperCase().replaceAll('-', '_'));
    if (type !== undefined && known === undefined) {
      return refused(`unknown conflict type "${type}"; use one of ${CONFLICT_TYPES.join(', ')}`, 'skein mesh conflicts');
    }
    const page = await this.#mesh.conflicts({
      limit,
      ...(agent === undefined ? {} : { agent: Number(agent) }),
      ...(known === undefined ? {} : { type: known }),
      ...(hours === undefined ? {} : { since: Date.now() - hours * 3_600_000 }),
      ...(open === true ? { open } : {}),
      ...(before === undefined ? {} : { before }),
    });
    const { escalated } = await this.#mesh.status();
    const first = (agent === undefined ? escalated : null) ?? page.conflicts.find(({ settled }) => settled === null);
    const next = first === undefined ? {} : { next: resolveCommand(first) };
    return { ok: true, says: [...conflictLines(page), ...escalatedLines({ escalated }, Date.now())], data: page, ...next };
  }

  /** A health checklist for the last 24 hours, with one `ok` or `warn` line for each check. */
  async daily(): Promise<MeshCommandReply> {
    const status = await this.#mesh.status();
    const incidents = await this.#mesh.incidents(INCIDENTS_MAX);
    const now = Date.now();
    const recentIncidents = incidents.filter(({ at }) => now - at < DAY_MS);
    const isTruncated = recentIncidents.length === INCIDENTS_MAX;
    const isolated = recentIncidents.filter(({ isolates }) => isolates).length;
    const open = await this.#mesh.conflicts({ open: true, limit: 200 });
    const calibration = await this.#mesh.calibration();
    const { lost, backedUpAt: backup } = await this.#mesh.service();
    const kpis = await this.#mesh.kpis();
    const says: Line[] = [
      { text: `daily check of ${pluralize(status.agents, 'agent')}, mode ${status.mode}`, tone: 'strong' },
      checklistLine(
        status.openSectors.length + status.openClusters + isolated === 0,
        `${pluralize(status.openSectors.length, 'sector')} and ${pluralize(status.openClusters, 'cluster')} with an open circuit breaker; breakers opened ${isolated} times in 24 h`,
      ),
      checklistLine(
        recentIncidents.length === 0,
        `${pluralize(recentIncidents.length, 'incident')} ${isTruncated ? `since ${formatClockTime(recentIncidents.at(-1)!.at)}` : 'in 24 h'}${recentIncidents.length > 0 ? `: ${incidentText(recentIncidents)}` : ''}`,
      ),
      checklistLine(
        status.offline + status.quarantined === 0,
        `${pluralize(status.offline, 'agent')} offline, ${count(status.quarantined)} quarantined; ${count(lost)} lost in 24 h`,
      ),
      checklistLine(status.anomalies === 0, `${pluralize(status.anomalies, 'agent')} with more than twice the normal latency`),
      checklistLine(status.unstable === 0, `${pluralize(status.unstable, 'agent')} with unpredictable latency`),
      await this.#drift(),
      checklistLine(
        status.escalated === null,
        `${pluralize(open.open, 'open conflict')}, ${count(status.escalated?.count ?? 0)} of them critical or overdue; ${count(status.conflictsHour)} in the last hour`,
      ),
      ...escalatedLines(status, Date.now()),
      ...kpis.rows
        .filter(({ name }) => /predictions|active|outage|people/.test(name))
        .map(({ name, label = name, value, target, met }) => {
          // Figures about predictions cover only the time since start-up, because unlike the others they are not stored.
          const since = name.startsWith('predictions') && met !== null ? ' since start-up' : '';
          return checklistLine(met, `${label}: ${value}${since}${met === false ? `, target ${target}` : ''}`);
        }),
      checklistLine(
        backup !== null && now - backup < DAY_MS,
        backup === null ? 'no backup yet: skein mesh backup FILE' : `last backup ${formatDuration(now - backup)} ago`,
      ),
    ];
    return {
      ok: true,
      says,
      data: { status, incidents: recentIncidents, openConflicts: open.conflicts, calibration, backedUpAt: backup },
    };
  }

  /**
   * Returns the checklist line for the sector whose impedance grew most in the last day, or since start-up if that is shorter.
   */
  async #drift(): Promise<Line> {
    let worst = '';
    let worstRatio = 1;
    for (const sector of this.#mesh.sectors.keys()) {
      const samples = (await this.#mesh.history(sector, DAY_MINUTES)) ?? [];
      const first = samples[0];
      const last = samples.at(-1);
      if (first === undefined || last === undefined || last.impedanceMs - first.impedanceMs < SLOW_MS) continue;
      const ratio = last.impedanceMs / Math.max(1, first.impedanceMs);
      if (ratio > worstRatio) {
        worst = `sector ${sector}: ${formatDuration(first.impedanceMs)} to ${formatDuration(last.impedanceMs)}`;
        worstRatio = ratio;
      }
    }
    const upMs = Date.now() - this.#mesh.startedAt;
    const since = upMs < DAY_MS ? `since start-up ${formatDuration(upMs)} ago` : 'in 24 h';
    return checklistLine(
      worst === '',
      worst === '' ? `no sector got slower ${since}` : `latency rose ${since}, most in ${worst}`,
    );
  }
}
