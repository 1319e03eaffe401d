/**
 * What people say to a live mesh, and what it says back: each verb as one request with one answer in plain sentences and figures. A
 * verb that changes something can be asked for its plan first. Owns no figure and no rule of the mesh; it asks and puts into words.
 */
import type { mesh } from '../../contracts/index.ts';
import {
  CLASSES,
  type ConflictType,
  HUMAN,
  type Incident,
  INCIDENTS_MAX,
  type Job,
  type MeshStatus,
  SKILLS,
  STRATEGY,
} from './core/index.ts';
import { cascadeLines, isCascade, phaseLines, stoppedAfter } from './cascade.ts';
import { contextText, type InHand, usualMs } from './io/index.ts';
import type { Moment, Said } from './report.ts';
import { formatDuration } from '../../kernel/duration.ts';
import {
  agentLines,
  alertLines,
  conflictLines,
  escalatedLines,
  incidentLines,
  arrivalLines,
  behindLines,
  askedLines,
  busy,
  count,
  incidentText,
  jobLines,
  kpiLines,
  type Line,
  many,
  panel,
  refused,
  settlingCommand,
  SHOWN,
  timeText,
  toldAgainLines,
  trendLines,
  urgentLine,
} from './format.ts';
import {
  type AskOptions,
  type Begun,
  type LiveMesh,
  type MeshFigures,
  skillsWith,
  type Told,
  type WorkOptions,
} from './live-mesh.ts';
import type { OperationPicture } from './picture.ts';
import { Sentences } from './sentences.ts';

export interface DeskRequest {
  readonly verb: string;
  /** What is said, asked, or to be done. */
  readonly text?: string;
  /** `mesh`, `sector/7`, `cluster/74`, `agent/812`, `class/E`. */
  readonly target?: string;
  readonly capability?: string;
  readonly sample?: number;
  /** In which order agents are told; what suits the verb where it is left out. */
  readonly strategy?: mesh.Begin['strategy'];
  /** Of a pipeline: the capability for each. */
  readonly stages?: readonly string[];
  readonly count?: number;
  readonly priority?: 0 | 1 | 2 | 3;
  /** T, host time in ms; without it the first at which enough are ready. */
  readonly at?: number;
  /** A person who said yes, for when much of the mesh is gone. */
  readonly approvedBy?: string;
  /** Of conflicts: a type, not older than so many hours, not settled, before that one. */
  readonly type?: string;
  readonly hours?: number;
  readonly open?: boolean;
  readonly before?: string;
  /** Who joins takes the free places of clusters first. */
  readonly existing?: boolean;
  /** Only say what it would do. */
  readonly plan?: boolean;
  /** Of a sentence: it may stop, and not end what somebody stopped. */
  readonly tightens?: boolean;
  /** For work that is done by a program or a person. */
  readonly minutes?: number;
  readonly job?: number;
  /** A person on call: who, when, and for what without being asked. */
  readonly name?: string;
  readonly windows?: mesh.OnCall['windows'];
  readonly consents?: readonly string[];
}

export interface DeskAnswer {
  readonly ok: boolean;
  readonly says: readonly Line[];
  /** The figures behind the sentences. */
  readonly data?: unknown;
  readonly next?: string;
  /** Work that goes on: whoever asked may wait for it by `job`. */
  readonly jobs?: readonly number[];
}

/** What is worth seeing now. */
export interface MeshTop {
  readonly at: number;
  readonly startedAt: number;
  readonly status: MeshStatus;
  readonly figures: MeshFigures;
  /** The longest first. */
  readonly inHand: readonly InHand[];
  /** Questions that wait for a person. */
  readonly asked: readonly Job[];
  readonly sectors: LiveMesh['sectors'];
  /** The last operation that is over. */
  readonly last: {
    readonly verb: string;
    readonly text: string;
    readonly at: number;
    readonly told: number;
    readonly inWindow: number;
    readonly windowMs: number;
    /** Of half of them, after T. */
    readonly lateMs: number | null;
  } | null;
  /** The newest first. */
  readonly incidents: readonly Incident[];
}

/** The mesh as a console draws it, twice a second. */
export interface MeshLive extends Pick<MeshTop, 'at' | 'startedAt' | 'status' | 'incidents' | 'asked'> {
  readonly moment: Moment;
  readonly last: OperationPicture | null;
}

const CONFLICT_TYPES = Object.keys(STRATEGY) as readonly ConflictType[];
/** Said to everybody by measurements. */
const MEASURED = 'measure';
/** So often that an agent's own figures count more than those of its class. */
const MEASURED_TIMES = 5;
/** After T, until the last commits are in. */
const SETTLED_MS = 300;
/** For a broadcast that was said before. */
const WAITED_MS = 10_000;
const HEALED_MS_MAX = 60_000;
const LOOK_MS = 100;
const SLOW_TIMES = 2;
const SLOW_MS = 200; // a busy machine does that to everybody
const STORY_MAX = 100;
const TREND_MINUTES = 60;
const DAY_MINUTES = 1_440;
const DAY_MS = DAY_MINUTES * 60_000;
const NOTICED_MS_MAX = 5_000;
/** Looks, not deeds. */
const OWN_VERBS = new Set(
  'add exclude include calibrate daily kpis kill backup restore answer cancel on-call resolve'.split(' '),
);
const QUIET = new Set(['top', 'live', 'report', 'job', 'jobs', 'conflicts', 'incidents']);
const INCIDENTS_SHOWN = 20;

export class Desk {
  readonly #mesh: LiveMesh;
  readonly #sentences: Sentences;

  constructor(live: LiveMesh) {
    this.#mesh = live;
    this.#sentences = new Sentences(live, (request) => this.#answer(request));
  }

  /** Everything that was said and done, the last of it: for the report. */
  readonly #story: Said[] = [];

  async answer(request: DeskRequest): Promise<DeskAnswer> {
    const began = performance.now();
    const answer = await this.#answer(request);
    if (request.plan !== true && !QUIET.has(request.verb)) {
      const tookMs = Math.round(performance.now() - began);
      this.#story.push({
        at: Date.now() - tookMs,
        tookMs,
        command: commandOf(request),
        says: answer.says.map(({ text }) => text),
        ok: answer.ok,
      });
      if (this.#story.length > STORY_MAX) this.#story.shift();
    }
    return answer;
  }

  async #answer(request: DeskRequest): Promise<DeskAnswer> {
    const { verb, target, plan = false } = request;
    switch (verb) {
      case 'status':
        if (target === undefined || target === 'mesh') return this.#status();
        if (target.startsWith('agent/')) return this.#agent(target);
        return target.startsWith('cluster/') ? this.#cluster(target) : this.#sector(target);
      case 'broadcast':
        return this.#broadcast(request);
      case 'ask':
        return this.#ask(request);
      case 'delegate':
        return this.#delegate(request);
      case 'jobs':
        return this.#jobs();
      case 'job':
        return this.#job(request.job ?? 0);
      case 'answer':
      case 'cancel':
        return this.#answerJob(request);
      case 'on-call':
        return this.#onCall(request);
      case 'heal':
        return this.#heal(target ?? 'mesh', plan);
      case 'freeze':
      case 'thaw':
        return this.#freeze(verb, target ?? 'mesh', plan);
      case 'kill':
        return this.#kill(target ?? 'mesh', request.count, plan);
      case 'add':
        return this.#add(request, plan);
      case 'exclude':
      case 'include':
        return this.#exclude(request, plan);
      case 'calibrate':
        return this.#calibrate(target ?? 'mesh');
      case 'daily':
        return this.#daily();
      case 'top':
        return this.#top();
      case 'live':
        return { ok: true, says: [], data: await this.#live() };
      case 'kpis':
        return this.#kpis();
      case 'conflicts':
        return this.#conflicts(request);
      case 'resolve':
        return this.#resolve(request);
      case 'incidents': {
        const incidents = await this.#mesh.incidents(request.count ?? INCIDENTS_SHOWN);
        return { ok: true, says: incidentLines(incidents), data: incidents };
      }
      case 'backup':
        return this.#backup(request.text ?? '');
      case 'restore':
        return refused('a mesh that is up is not written over', 'skein mesh down, then restore, then skein mesh up');
      case 'report':
        return { ok: true, says: [], data: await this.#mesh.report(this.#story) };
      case 'say':
        return this.#sentences.say(request.text ?? '', request.tightens);
      default:
        return refused(`the mesh does not know "${verb}"`, 'skein help mesh');
    }
  }

  // ---- looking ------------------------------------------------------------------------------------------------------

  async #status(): Promise<DeskAnswer> {
    const status = await this.#mesh.status();
    this.#sentences.about(null);
    const { alerts, context } = this.#mesh;
    const asked = await this.#asked();
    const says = [
      ...panel(status, Date.now()),
      ...behindLines(this.#mesh.behind),
      ...escalatedLines(status, Date.now()),
      ...alertLines(alerts),
      ...askedLines(asked),
    ];
    return { ok: true, says, data: { ...status, alerts, asked, context: contextText(context) } };
  }

  async #sector(target: string): Promise<DeskAnswer> {
    const number = Number(/^sector\/(\d+)$/.exec(target)?.[1] ?? NaN);
    const sector = Number.isNaN(number) ? null : await this.#mesh.sector(number);
    if (sector === null) return refused(`there is no ${target} in this mesh`, 'skein status mesh');
    const { members, meanImpedanceMs, quarantined, breaker, slowest } = sector;
    const lost = this.#lost(this.#mesh.agentsOf(target));
    const active = members - lost - quarantined;
    const { meanImpedanceMs: usual, frozen } = await this.#mesh.status();
    const isFrozen = frozen.includes('mesh') || frozen.includes(target);
    const slow = slowest.filter(({ impedanceMs }) => impedanceMs > Math.max(SLOW_TIMES * usual, usual + SLOW_MS));
    this.#sentences.about(
      target,
      slow.map(({ agent }) => agent),
    );
    const open = sector.clusters.filter((cluster) => cluster.breaker !== 'closed');
    const says: Line[] = [
      { text: `sector ${number}: ${count(active)} of ${many(members, 'agent')} active`, tone: 'strong' },
      ...(active === 0
        ? []
        : [
            {
              text: `mean impedance ${formatDuration(meanImpedanceMs)}, the mesh has ${formatDuration(usual)}`,
              tone: 'dim',
            } as const,
          ]),
      ...(isFrozen ? [{ text: 'frozen: no new work until it is thawed', tone: 'strong' } as const] : []),
      ...(quarantined > 0 ? [{ text: `${many(quarantined, 'agent')} in quarantine`, tone: 'conflict' } as const] : []),
      ...(breaker !== 'closed' ? [{ text: `its breaker is ${breaker}`, tone: 'alarm' } as const] : []),
      ...open
        .slice(0, SHOWN)
        .map(({ cluster, breaker: state }) => ({ text: `cluster ${cluster}: breaker ${state}`, tone: 'alarm' }) as const),
      ...sector.urgent.slice(0, SHOWN).map(urgentLine),
      ...trendLines((await this.#mesh.history(number, TREND_MINUTES)) ?? [], Date.now(), active / members),
    ];
    let next = '';
    if (lost > 0 || open.length > 0) {
      says.push({ text: `${many(lost, 'agent')} not there: healing would bring them back` });
      this.#sentences.offer({ says: `heal ${target}`, act: () => this.#heal(target, false) });
      next = `skein heal ${target}`;
    } else if (slow.length > 0) {
      const named = slow.slice(0, SHOWN).map(({ agent, impedanceMs }) => `agent ${agent} (${formatDuration(impedanceMs)})`);
      says.push({ text: `slow: ${named.join(', ')}. Shall I route around ${slow.length === 1 ? 'it' : 'them'}?` });
      this.#sentences.offer(this.#sentences.routeAround(slow.map(({ agent }) => agent)));
    } else if (isFrozen) next = `skein mesh thaw ${target}`;
    else says.push({ text: 'nothing stands out', tone: 'dim' });
    return { ok: true, says, data: sector, next };
  }

  async #cluster(target: string): Promise<DeskAnswer> {
    const [first] = this.#mesh.agentsOf(target);
    const of = first === undefined ? null : await this.#mesh.agent(first);
    const found = (await this.#mesh.sector(of?.sector ?? -1))?.clusters.find(({ cluster }) => cluster === of?.cluster);
    if (of === null || found === undefined) return refused(`there is no ${target} in this mesh`, 'skein status mesh');
    this.#sentences.about(target);
    const { cluster, active, members, lead, p95Ms, breaker, isFrozen } = found;
    const says: Line[] = [
      { text: `cluster ${cluster} of sector ${of.sector}: ${active} of ${many(members, 'agent')} active`, tone: 'strong' },
      { text: `led by agent ${lead}; 95 % are ready within ${formatDuration(p95Ms)}`, tone: 'dim' },
      { text: `its breaker is ${breaker}`, tone: breaker === 'closed' ? 'dim' : 'alarm' },
      ...(isFrozen
        ? [{ text: `moved as one: its weights are frozen until skein mesh calibrate ${target}`, tone: 'conflict' } as const]
        : []),
    ];
    return { ok: true, says, data: found };
  }

  async #agent(target: string): Promise<DeskAnswer> {
    const agent = await this.#mesh.agent(Number(target.slice('agent/'.length)));
    if (agent === null) return refused(`there is no ${target} in this mesh`, 'skein status mesh');
    this.#sentences.about(target);
    return { ok: true, says: agentLines(agent), data: agent };
  }

  async #asked(): Promise<readonly Job[]> {
    return (await this.#mesh.jobs(true, Infinity)).filter(({ state }) => state === 'asked');
  }

  async #top(): Promise<DeskAnswer> {
    const [figures, inHand, status] = [await this.#mesh.figures(), await this.#mesh.inHand(10), await this.#mesh.status()];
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
            lateMs: shown.offUs === null ? null : shown.offUs.p50 / 1_000,
          };
    const top: MeshTop = {
      at: Date.now(),
      startedAt: this.#mesh.startedAt,
      status,
      figures,
      inHand,
      asked: await this.#asked(),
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
        ...busy(figures, inHand),
      ],
      data: top,
    };
  }

  /** The last that is over and that somebody asked for. */
  #lastOperation(): OperationPicture | null {
    const isShown = ({ text, target, operation }: OperationPicture): boolean =>
      text !== MEASURED && !operation.startsWith('catch-up') && target < Date.now() - SETTLED_MS;
    return this.#mesh.picture.operations.find(isShown) ?? null;
  }

  async #live(): Promise<MeshLive> {
    const [status, incidents, asked] = [await this.#mesh.status(), await this.#mesh.incidents(10), await this.#asked()];
    const { startedAt } = this.#mesh;
    return { at: Date.now(), startedAt, status, incidents, asked, moment: this.#mesh.moment(), last: this.#lastOperation() };
  }

  async #kpis(): Promise<DeskAnswer> {
    const kpis = await this.#mesh.kpis();
    return { ok: true, says: kpiLines(kpis), data: kpis };
  }

  async #conflicts({ target = 'mesh', type, hours, open, before, count: limit = 50 }: DeskRequest): Promise<DeskAnswer> {
    const agent = /^agent\/(\d+)$/.exec(target)?.[1];
    if (agent === undefined && target !== 'mesh')
      return refused('conflicts are those of all, or of one agent', 'skein mesh conflicts agent/812');
    const known = CONFLICT_TYPES.find((each) => each === type?.toUpperCase().replaceAll('-', '_'));
    if (type !== undefined && known === undefined)
      return refused(`"${type}" is no type of conflict: ${CONFLICT_TYPES.join(', ')}`, 'skein mesh conflicts');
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
    const next = first === undefined ? {} : { next: settlingCommand(first) };
    return { ok: true, says: [...conflictLines(page), ...escalatedLines({ escalated }, Date.now())], data: page, ...next };
  }

  /** What no rule could settle, a person does. */
  async #resolve({ target = '', text = '' }: DeskRequest): Promise<DeskAnswer> {
    const done = (await this.#mesh.operate({ action: 'resolve', target: `conflict/${target}`, note: text })) as {
      readonly conflicts: number;
    };
    if (done.conflicts === 0) return refused(`no conflict ${target} is open`, 'skein mesh conflicts --open');
    return { ok: true, says: [{ text: `conflict ${target} is settled: ${text}`, tone: 'strong' }], data: done };
  }

  async #daily(): Promise<DeskAnswer> {
    const status = await this.#mesh.status();
    const incidents = await this.#mesh.incidents(INCIDENTS_MAX);
    const now = Date.now();
    const day = incidents.filter(({ at }) => now - at < DAY_MS);
    const isCut = day.length === INCIDENTS_MAX;
    const isolated = day.filter(({ isolates }) => isolates).length;
    const open = await this.#mesh.conflicts({ open: true, limit: 200 });
    const calibration = await this.#mesh.calibration();
    const { lost, backedUpAt: backup } = await this.#mesh.service();
    const kpis = await this.#mesh.kpis();
    const says: Line[] = [
      { text: `daily check of ${many(status.agents, 'agent')}, mode ${status.mode}`, tone: 'strong' },
      check(
        status.openSectors.length + status.openClusters + isolated === 0,
        `${many(status.openSectors.length, 'sector')} and ${many(status.openClusters, 'cluster')} behind an open breaker, opened ${isolated} times in 24 h`,
      ),
      check(
        day.length === 0,
        `${many(day.length, 'incident')} ${isCut ? `since ${timeText(day.at(-1)!.at)}` : 'in 24 h'}${day.length > 0 ? `: ${incidentText(day)}` : ''}`,
      ),
      check(
        status.offline + status.quarantined === 0,
        `${many(status.offline, 'agent')} gone, ${count(status.quarantined)} in quarantine; ${count(lost)} were lost in 24 h`,
      ),
      check(status.anomalies === 0, `${many(status.anomalies, 'agent')} slower than twice its usual self`),
      check(status.unstable === 0, `${many(status.unstable, 'agent')} that nobody can predict`),
      await this.#drift(),
      check(
        status.escalated === null,
        `${many(open.open, 'open conflict')}, ${count(status.escalated?.count ?? 0)} of them critical or overdue; ${count(status.conflictsHour)} in the last hour`,
      ),
      ...escalatedLines(status, Date.now()),
      ...kpis.rows
        .filter(({ name }) => /predictions|active|outage|people/.test(name))
        .map(({ name, value, target, met }) => {
          // Calibration begins anew with each start, all else is on the disk.
          const since = name.startsWith('predictions') && met !== null ? ' since the start' : '';
          return check(met !== false, `${name}: ${value}${since}${met === false ? `, wanted ${target}` : ''}`);
        }),
      check(
        backup !== null && now - backup < DAY_MS,
        backup === null ? 'no backup yet: skein mesh backup FILE' : `last backup ${formatDuration(now - backup)} ago`,
      ),
    ];
    return { ok: true, says, data: { status, incidents: day, openConflicts: open.conflicts, calibration, backedUpAt: backup } };
  }

  /** The sector whose impedance grew most since a day ago, or since the mesh is up: nobody knows what it was before. */
  async #drift(): Promise<Line> {
    let [worst, grown] = ['', 1];
    for (const sector of this.#mesh.sectors.keys()) {
      // oxlint-disable-next-line no-await-in-loop -- a question to this process
      const samples = (await this.#mesh.history(sector, DAY_MINUTES)) ?? [];
      const [first, last] = [samples[0], samples.at(-1)];
      if (first === undefined || last === undefined || last.impedanceMs - first.impedanceMs < SLOW_MS) continue;
      const times = last.impedanceMs / Math.max(1, first.impedanceMs);
      if (times > grown)
        [worst, grown] = [`sector ${sector}: ${formatDuration(first.impedanceMs)} to ${formatDuration(last.impedanceMs)}`, times];
    }
    const upMs = Date.now() - this.#mesh.startedAt;
    const since = upMs < DAY_MS ? `since the start ${formatDuration(upMs)} ago` : 'in 24 h';
    return check(worst === '', worst === '' ? `no sector got slower ${since}` : `slower ${since}, most of all ${worst}`);
  }

  // ---- operations ---------------------------------------------------------------------------------------------------

  async #broadcast(request: DeskRequest): Promise<DeskAnswer> {
    if (request.text === undefined || request.text === '')
      return refused('a broadcast says something', "skein broadcast 'market closed early today'");
    const where = this.#whereOf(request.target);
    if (where === null) return unknownTarget(request.target!);
    // Each builds on the one before: nobody can know this one while that one waits for its T.
    const first = (await this.#mesh.status()).underWay.find(({ operation }) => operation.startsWith('sync-'));
    if (where === undefined && first !== undefined && first.target > Date.now() + WAITED_MS)
      return refused(`all are told something at ${timeText(first.target)}: this can be said after it`, 'skein top');
    const told = await this.#mesh.broadcast(request.text, optionsOf(request, where));
    const { strategy } = request;
    const isOrdered = strategy === 'wave' || strategy === 'priority-first';
    const says = isOrdered ? cascadeLines(told.result, 'knew it', strategy) : arrivalLines(told);
    const isSaid = where === undefined && !(isOrdered && stoppedAfter(told.result, strategy) !== null);
    const answer = this.#told(told, [...says, ...(isSaid ? behindLines(this.#mesh.behind) : [])], request);
    if (where === undefined || told.result.status !== 'PARTIAL') return answer;
    const never = 'whoever missed it does not hear it later, because it was not for all: say it again when they are back';
    return { ...answer, says: [...answer.says, { text: never }] };
  }

  /** undefined: everybody; null: no such target. */
  #whereOf(target: string | undefined): mesh.Where | undefined | null {
    if (target === undefined || target === 'mesh' || target === 'all') return undefined;
    const [, kind, name] = /^(sector|cluster|agent|class)\/(\w+)$/.exec(target) ?? [];
    if (kind === undefined || this.#mesh.agentsOf(target).length === 0) return null;
    return kind === 'class' ? { classes: [name as never] } : { [`${kind}s`]: [Number(name)] };
  }

  /** How it went, and where it stopped: there nobody else was told. */
  #told(told: Told, says: readonly Line[], { strategy, target = 'mesh' }: DeskRequest): DeskAnswer {
    const answer = answerOf(told, says);
    const phase = isCascade(strategy) ? stoppedAfter(told.result, strategy) : null;
    if (phase === null) return answer;
    const stopped = { text: `it stopped after ${phase}: nobody else was told` };
    if (told.result.status !== 'FAILED_AT_SECTOR') return { ...answer, says: [...answer.says, stopped] };
    const sectors = (agents: Iterable<number>): ReadonlySet<number> =>
      new Set(Array.from(agents, (each) => this.#mesh.sectorOf(each)));
    const heard = sectors(this.#mesh.picture.operation(`${told.result.operation}#0`)?.agents ?? []);
    const silent = [...sectors(this.#mesh.agentsOf(target))].filter((sector) => !heard.has(sector));
    const named = silent.slice(0, SHOWN).join(', ') + (silent.length > SHOWN ? ` and ${silent.length - SHOWN} more` : '');
    return {
      ...answer,
      says: [...answer.says, { text: `no word from sector ${named}` }, stopped],
      next: `skein status sector/${silent[0]}`,
    };
  }

  async #ask(request: DeskRequest): Promise<DeskAnswer> {
    if (request.text === undefined || request.text === '')
      return refused('a question is in words', "skein ask 'what is your context hash?'");
    const where = this.#whereOf(request.target);
    if (where === null) return unknownTarget(request.target!);
    const hasProgram = this.#mesh.programs.includes(request.capability ?? '');
    const { strategy } = request;
    if (hasProgram && isCascade(strategy)) return programsAreFew(request.capability!);
    const sample = request.sample ?? (hasProgram ? 1 : undefined);
    const options = { ...optionsOf(request, where), ...(sample === undefined ? {} : { sample }) };
    if (hasProgram) return this.#begun(await this.#mesh.consult(request.text, options));
    const told = await this.#mesh.ask(request.text, options);
    const { answers } = told.result;
    const conflict = told.picture?.conflicts ?? 0;
    const heard = answers.reduce((total, each) => total + each.count, 0);
    const says: Line[] = [
      { text: `${many(heard, 'response')} in ${formatDuration(told.result.took_ms)}`, tone: 'strong' },
      ...answers
        .toSorted((a, b) => b.count - a.count)
        .slice(0, 10)
        .map((each) => ({ text: `  ${many(each.count, 'agent')}: ${each.answer || '(nothing)'}   as agent ${each.example}` })),
      ...(conflict > 0 ? [{ text: `  ${many(conflict, 'agent')} in conflict`, tone: 'conflict' } as const] : []),
      ...(isCascade(strategy) ? phaseLines(told.result) : []),
    ];
    return this.#told(told, says, request);
  }

  async #delegate(request: DeskRequest): Promise<DeskAnswer> {
    if (request.text === undefined || request.text === '')
      return refused('a task is in words', "skein delegate 'analyse Q3' --capability reasoning");
    const where = this.#whereOf(request.target);
    if (where === null) return unknownTarget(request.target!);
    const { text, capability, minutes, strategy, stages } = request;
    if (isCascade(strategy)) {
      if (this.#mesh.programs.includes(capability ?? '')) return programsAreFew(capability!);
      const told = await this.#mesh.everybody(text, optionsOf(request, where));
      const says = cascadeLines(told.result, this.#hasWork ? 'did it' : 'were ready', strategy);
      const isIdle = !this.#hasWork && stoppedAfter(told.result, strategy) === null;
      return this.#told(told, isIdle ? [...says, this.#idle] : says, request);
    }
    if (strategy === 'pipeline')
      return this.#pipeline(text, stages ?? [], { ...optionsOf(request, where), ...(minutes === undefined ? {} : { minutes }) });
    if (capability !== undefined && (await this.#isForPeople(capability))) return this.#askPerson(text, capability, minutes);
    const told = await this.#mesh.delegate(text, { ...optionsOf(request, where), ...(minutes === undefined ? {} : { minutes }) });
    if (told.jobs.length > 0) return this.#begun(told);
    const [answer] = told.result.answers;
    const agent = told.picture?.agents[0] ?? answer?.example; // after other operations its picture is gone
    const says: Line[] = [];
    if (agent !== undefined)
      says.push({
        text: `agent ${agent} (class ${this.#mesh.classOf(agent)}) took it after ${formatDuration(told.result.took_ms)}`,
      });
    const hasWork = this.#hasWork;
    if (told.result.status === 'SUCCESS' && hasWork)
      says.push({ text: answer?.answer || 'done, without a word', tone: 'strong' });
    if (told.result.status === 'SUCCESS' && !hasWork)
      says.push({
        text: `and did nothing: no program stands behind ${capability ?? 'any capability'} in this mesh`,
        tone: 'conflict',
      });
    const next =
      hasWork || (agent === undefined && told.result.status === 'REFUSED')
        ? ''
        : `skein mesh up --agent '${capability ?? 'reasoning'}=./work.sh {task}'`;
    return { ...answerOf(told, says), next };
  }

  async #pipeline(text: string, stages: readonly string[], options: WorkOptions): Promise<DeskAnswer> {
    if (stages.length === 0)
      return refused('a pipeline has stages: what each has to be able to do', 'skein delegate "..." --stages database,reasoning');
    if (options.at !== undefined || options.capability !== undefined)
      return refused(
        'the stages name who does it, and each has a T of its own: leave --capability and --at out',
        'skein help delegate',
      );
    const missing = stages.filter((each) => !this.#mesh.programs.includes(each));
    if (!this.#hasWork && missing.length > 0 && missing.length < stages.length)
      return refused(
        `no program stands behind ${missing.join(' and ')}`,
        `skein mesh up --agent '${missing[0]}=./work.sh {task}'`,
      );
    const told = await this.#mesh.delegate(text, { ...options, stages });
    if (told.jobs.length > 0) return this.#begun(told);
    const { operation, phases, answers, status } = told.result;
    const says = phases.map((phase, stage): Line => {
      const agent = this.#mesh.picture.operation(`${operation}#${stage}`)?.agents[0];
      const who =
        agent === undefined ? phase.why : `agent ${agent} (class ${this.#mesh.classOf(agent)}), ${formatDuration(phase.took_ms)}`;
      return { text: `${stage + 1}  ${stages[stage]}: ${who}`, tone: agent === undefined ? 'conflict' : 'dim' };
    });
    if (status === 'SUCCESS')
      says.push(this.#hasWork ? { text: answers[0]?.answer || 'done, without a word', tone: 'strong' } : this.#idle);
    return answerOf(told, says);
  }

  /** Whether agents do something when they are asked. */
  get #hasWork(): boolean {
    return this.#mesh.work !== 'none' && this.#mesh.work !== 'pace';
  }

  /** Why they did nothing. */
  get #idle(): Line {
    const why = this.#mesh.work === 'pace' ? 'its agents only wait (--work pace)' : 'this mesh was started without --work';
    return { text: `and did nothing: ${why}`, tone: 'conflict' };
  }

  // ---- work that takes minutes --------------------------------------------------------------------------------------

  #begun(told: Begun): DeskAnswer {
    const says = told.jobs.map(({ job, agent }) => ({
      text: `job ${job}: agent ${agent} (class ${this.#mesh.classOf(agent!)}) is at it`,
    }));
    return { ...answerOf(told, says), jobs: told.jobs.map(({ job }) => job) };
  }

  /** Only people can do it, or somebody is on call for it. */
  async #isForPeople(capability: string): Promise<boolean> {
    const isNamed = (each: { readonly capability: string }): boolean => each.capability === capability;
    if (SKILLS[HUMAN]!.some(isNamed)) return true;
    return (await this.#mesh.people()).some(({ capabilities }) => capabilities.includes(capability));
  }

  async #askPerson(text: string, capability: string, minutes?: number): Promise<DeskAnswer> {
    const job = await this.#mesh.askPerson(text, capability, minutes);
    if (typeof job === 'string') return refused(job, `skein mesh on-call ann "mon-fri 9-17" --capability ${capability}`);
    const next = job.ended_at === null ? `skein mesh answer ${job.job} "yes"` : '';
    return { ok: true, says: jobLines([job], Date.now()), data: job, next };
  }

  async #jobs(): Promise<DeskAnswer> {
    const [open, recent, people] = [
      await this.#mesh.jobs(true, 100),
      await this.#mesh.jobs(false, 20),
      await this.#mesh.people(),
    ];
    const ended = recent.filter(({ ended_at: endedAt }) => endedAt !== null);
    const now = Date.now();
    const says: Line[] = [
      ...jobLines([...open, ...ended], now),
      ...people.map(({ name, isOnCall, next, capabilities }) => ({
        text: `${name} is ${isOnCall ? 'on call' : `on call from ${timeText(next ?? now)}`} for ${capabilities.join(', ')}`,
        tone: 'dim' as const,
      })),
    ];
    const none = { text: 'no job, and nobody on call', tone: 'dim' } as const;
    return { ok: true, says: says.length === 0 ? [none] : says, data: { open, ended, people } };
  }

  async #job(number: number): Promise<DeskAnswer> {
    const job = await this.#mesh.job(number);
    if (job === null) return refused(`there is no job ${number}`, 'skein mesh jobs');
    const isOver = job.ended_at !== null;
    const left = job.agent === null ? '' : `what it left is in ${this.#mesh.directoryOf(number)}`;
    const says: Line[] = [
      ...jobLines([job], Date.now()),
      ...(isOver ? job.answer.split('\n').map((text): Line => ({ text, tone: job.state === 'done' ? 'strong' : 'plain' })) : []),
      ...(isOver && left !== '' ? [{ text: left, tone: 'dim' } as const] : []),
    ];
    const next = isOver ? await this.#mesh.stageAfter(number) : null;
    if (next === null) return { ok: !isOver || job.state === 'done', says, data: job, ...(isOver ? {} : { jobs: [number] }) };
    if (next.jobs.length > 0) return { ok: true, says, data: job, jobs: next.jobs.map((each) => each.job) };
    return answerOf(next, [...says, ...next.result.answers.map(({ answer }): Line => ({ text: answer, tone: 'strong' }))]);
  }

  async #answerJob({ verb, job = 0, text = '', name = 'operator' }: DeskRequest): Promise<DeskAnswer> {
    const done = (await (verb === 'cancel' ? this.#mesh.cancel(job) : this.#mesh.answer(job, text, name))) as {
      refused?: string;
    };
    if (done.refused !== undefined) return refused(done.refused, 'skein mesh jobs');
    return {
      ok: true,
      says: [{ text: `job ${job} ${verb === 'cancel' ? 'is taken back' : 'is answered'}`, tone: 'strong' }],
      data: done,
    };
  }

  async #onCall({ name = '', windows = [], capability, consents = [] }: DeskRequest): Promise<DeskAnswer> {
    const capabilities =
      capability === undefined ? ['judgment', ...consents] : [...new Set([...capability.split(','), ...consents])];
    const done = (await this.#mesh.onCall({ name, windows: [...windows], capabilities, consents: [...consents] })) as {
      refused?: string;
    };
    if (done.refused !== undefined) return refused(done.refused, 'skein mesh jobs');
    if (windows.length === 0) return { ok: true, says: [{ text: `${name} is off call`, tone: 'strong' }], data: done };
    const person = (await this.#mesh.people()).find((each) => each.name === name)!;
    const when = person.isOnCall ? 'on call now' : `on call from ${timeText(person.next ?? 0)}`;
    const says: Line[] = [{ text: `${name} is ${when}, for ${capabilities.join(', ')}`, tone: 'strong' }];
    if (consents.length > 0)
      says.push({ text: `and has said yes to ${consents.join(', ')} without being asked`, tone: 'conflict' });
    return { ok: true, says, data: person, next: `skein delegate "may we deploy?" --capability ${capabilities[0]}` };
  }

  // ---- deeds, with their plans --------------------------------------------------------------------------------------

  async #heal(target: string, plan: boolean): Promise<DeskAnswer> {
    const agents = this.#mesh.agentsOf(target);
    if (agents.length === 0) return unknownTarget(target);
    const lost = this.#lost(agents);
    const { reload, breakers } = await this.#mesh.ills(target);
    if (lost + reload + breakers === 0) {
      if (plan) return { ok: true, says: [], data: { target, lost, reload, breakers } };
      await this.#mesh.catchUp(agents);
      return {
        ok: true,
        says: [{ text: `nobody of ${nameOf(target)} is gone, and no breaker is open`, tone: 'strong' }],
        data: { restarted: 0, left: 0 },
      };
    }
    const again = reload > 0 ? `, the same with ${many(reload, 'agent')} in quarantine` : '';
    const would = `heal ${target} would start ${many(lost, 'agent')} anew and tell them again what was said${again}${breakers > 0 ? `, and close ${many(breakers, 'open breaker')}` : ''}; nothing else changes`;
    if (plan) return { ok: true, says: [{ text: would }], data: { target, lost, reload, breakers } };
    const began = performance.now();
    const done = (await this.#mesh.operate({ action: 'heal', target })) as Awaited<ReturnType<LiveMesh['ills']>>;
    let [gone, loading] = [lost, done.reload];
    while (performance.now() - began < HEALED_MS_MAX) {
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      const ills = await this.#mesh.ills(target);
      [gone, loading] = [Math.max(ills.restart, this.#lost(agents)), ills.reload];
      if (gone + loading === 0) break;
      // oxlint-disable-next-line no-await-in-loop
      await new Promise((resolve) => void setTimeout(resolve, LOOK_MS));
    }
    await this.#mesh.catchUp(agents);
    const tookMs = performance.now() - began;
    const left = gone + loading;
    const says: Line[] = [
      { text: `${many(lost - gone, 'agent')} restarted` },
      ...toldAgainLines(this.#mesh),
      ...(done.reload + done.breakers === 0
        ? []
        : [
            {
              text: `${many(done.reload - loading, 'agent')} reloaded, ${many(done.breakers, 'breaker')} reset`,
              tone: 'dim',
            } as const,
          ]),
      left === 0
        ? { text: `${nameOf(target)} restored in ${formatDuration(tookMs)}`, tone: 'strong' }
        : {
            text: `${many(gone, 'agent')} still gone and ${count(loading)} in quarantine after ${formatDuration(tookMs)}: they are tried again by themselves`,
            tone: 'alarm',
          },
    ];
    return { ok: left === 0, says, data: { ...done, target, restarted: lost - gone, left, tookMs: Math.round(tookMs) } };
  }

  async #freeze(verb: 'freeze' | 'thaw', target: string, plan: boolean): Promise<DeskAnswer> {
    const agents = this.#mesh.agentsOf(target);
    if (agents.length === 0) return unknownTarget(target);
    const { underWay, frozen } = await this.#mesh.status();
    const would =
      verb === 'freeze'
        ? `freeze ${target}: ${many(agents.length, 'agent')} get no new work; ${many(underWay.length, 'operation')} under way finish, state is kept`
        : `thaw ${target}: ${many(agents.length, 'agent')} may go on`;
    const held = verb === 'thaw' ? this.#mesh.heldBy(target) : null;
    if (held !== null) return refused(`${target} stands still by ${held}, and goes on when that ends`, 'skein halt --list');
    if (plan) return { ok: true, says: [{ text: would }], data: { target, agents: agents.length, underWay, frozen } };
    if (verb === 'thaw' && frozen.length === 0)
      return { ok: true, says: [{ text: 'nothing is frozen', tone: 'dim' }], data: { frozen } };
    const said = await this.#mesh.operate({ action: verb, target });
    const next = verb === 'freeze' ? `skein mesh thaw ${target === 'mesh' ? '' : target}`.trim() : '';
    return { ok: true, says: [{ text: would.replace(`${verb} ${target}: `, ''), tone: 'strong' }], data: said, next };
  }

  /** The thread that a host of agents is, with all of them. */
  async #killHost(target: string, plan: boolean): Promise<DeskAnswer> {
    const agents = this.#mesh.agentsOf(target);
    if (agents.length === 0) return refused(`there is no ${target} in this mesh`, 'skein top');
    if (plan)
      return {
        ok: true,
        says: [{ text: `would end the thread of ${nameOf(target)}, and ${many(agents.length, 'agent')} with it` }],
      };
    const began = performance.now();
    this.#mesh.fail(Number(target.slice('host/'.length)));
    const until = async (done: () => boolean): Promise<number> => {
      while (!done() && performance.now() - began < HEALED_MS_MAX)
        // oxlint-disable-next-line no-await-in-loop -- one look after another
        await new Promise((resolve) => void setTimeout(resolve, 1));
      return performance.now() - began;
    };
    const noticedMs = await until(() => this.#lost(agents) > 0);
    const backMs = await until(() => this.#lost(agents) === 0);
    const left = this.#lost(agents);
    const isProgram = usualMs(this.#mesh.work) === null; // what it remembered ended with its thread
    await this.#mesh.catchUp();
    return {
      ok: left === 0,
      says: [
        {
          text: `the thread of ${nameOf(target)} ended: ${many(agents.length, 'agent')} gone, noticed after ${formatDuration(noticedMs)}`,
          tone: 'strong',
        },
        left === 0
          ? { text: `started anew, all of them back after ${formatDuration(backMs)}${isProgram ? '' : ' with what they knew'}` }
          : { text: `${many(left, 'agent')} still gone after ${formatDuration(backMs)}`, tone: 'alarm' },
        ...(isProgram ? toldAgainLines(this.#mesh) : []),
      ],
      data: { agents: agents.length, left, noticedMs: Math.round(noticedMs), backMs: Math.round(backMs) },
    };
  }

  async #kill(target: string, share: number | undefined, plan: boolean): Promise<DeskAnswer> {
    if (target.startsWith('host/')) return this.#killHost(target, plan);
    const all = this.#mesh.agentsOf(target).filter((agent) => !this.#isLost(agent));
    // Every hundredth, or whatever was asked for: spread over the mesh, the same ones each time.
    const agents =
      share === undefined ? all : all.filter((_, i) => Math.floor(((i + 1) * share) / 100) > Math.floor((i * share) / 100));
    if (this.#mesh.agentsOf(target).length === 0) return unknownTarget(target);
    if (agents.length === 0) return refused(`nobody is alive in ${target}`, 'skein status mesh');
    if (plan)
      return {
        ok: true,
        says: [{ text: `would end ${many(agents.length, 'agent')} of ${nameOf(target)}, and they would forget what they knew` }],
        data: { agents: agents.length },
      };
    const began = performance.now();
    this.#mesh.kill(agents);
    // Nobody tells the mesh: its hosts find them gone, and say so.
    let noticed = 0;
    while (noticed < agents.length && performance.now() - began < NOTICED_MS_MAX) {
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      await new Promise((resolve) => void setTimeout(resolve, LOOK_MS / 4));
      noticed = Math.max(noticed, this.#lost(agents));
    }
    const tookMs = Math.round(performance.now() - began);
    this.#mesh.remember(`${many(agents.length, 'agent')} of ${nameOf(target)} gone`);
    return {
      ok: true,
      says: [
        { text: `${many(agents.length, 'agent')} of ${nameOf(target)} ended`, tone: 'strong' },
        { text: `the mesh had noticed ${count(noticed)} of them after ${formatDuration(tookMs)}`, tone: 'dim' },
      ],
      data: { killed: agents.length, noticed, tookMs },
      next: `skein heal ${target}`,
    };
  }

  async #add({ count: agents = 1_000, target, existing = false }: DeskRequest, plan: boolean): Promise<DeskAnswer> {
    const agentClass = (target?.startsWith('class/') === true ? target.slice(6) : 'A') as mesh.Operate['agent_class'];
    const clusters = Math.ceil(agents / 30);
    if (plan)
      return {
        ok: true,
        says: [
          {
            text: `would add ${many(agents, 'agent')} of class ${agentClass} in ${existing ? 'free places of clusters, then in new ones' : many(clusters, 'new cluster')}, in the sectors with the fewest agents`,
          },
        ],
        data: { agents, clusters },
      };
    const done = (await this.#mesh.operate({
      action: 'add',
      target: 'mesh',
      count: agents,
      agent_class: agentClass!,
      where: existing ? 'existing' : 'new',
    })) as { firstAgent: number; newClusters: number };
    const began = performance.now();
    const fresh = Uint32Array.from({ length: agents }, (_, i) => done.firstAgent + i);
    while (this.#lost(fresh) > 0 && performance.now() - began < HEALED_MS_MAX)
      // oxlint-disable-next-line no-await-in-loop -- one look after another
      await new Promise((resolve) => void setTimeout(resolve, LOOK_MS));
    const heardMs = performance.now() - began;
    await this.#mesh.catchUp();
    await this.#mesh.measure(MEASURED_TIMES);
    const clustersText = done.newClusters === 0 ? 'clusters that had room' : many(done.newClusters, 'new cluster');
    return {
      ok: true,
      says: [
        {
          text: `agents ${done.firstAgent} to ${done.firstAgent + agents - 1} joined in ${clustersText}, all heard after ${formatDuration(heardMs)}`,
          tone: 'strong',
        },
        { text: `measured ${MEASURED_TIMES} times each, so that work finds the best of them`, tone: 'dim' },
      ],
      data: { ...done, agents, size: this.#mesh.size },
    };
  }

  /** Keeps a class from a capability, or gives it back: also those of it who join later. */
  async #exclude({ verb, target = '', capability = '' }: DeskRequest, plan: boolean): Promise<DeskAnswer> {
    const action = verb === 'exclude' ? 'exclude' : 'include';
    const agentClass = target.replace(/^class\//i, '').toUpperCase();
    const skills = skillsWith(this.#mesh.programs)[CLASSES.indexOf(agentClass as never)]?.map((each) => each.capability);
    if (skills === undefined || capability === '')
      return refused(`${action} takes a class, A to F, and a capability`, `skein mesh ${action} D inference`);
    if (!skills.includes(capability))
      return refused(
        `class ${agentClass} does no ${capability}: it does ${skills.join(', ')}`,
        `skein mesh ${action} ${agentClass} ${skills[0]}`,
      );
    const agents = this.#mesh.agentsOf(`class/${agentClass}`).length;
    const gets = action === 'exclude' ? `no more ${capability}` : `${capability} again`;
    if (plan)
      return {
        ok: true,
        says: [{ text: `${many(agents, 'agent')} of class ${agentClass}, and who joins it, would get ${gets}` }],
        data: { agents },
      };
    const done = await this.#mesh.operate({ action, target: `class/${agentClass}`, capability });
    return {
      ok: true,
      says: [{ text: `class ${agentClass} gets ${gets}`, tone: 'strong' }],
      data: done,
      next: action === 'exclude' ? `skein mesh include ${agentClass} ${capability}` : '',
    };
  }

  async #calibrate(target: string): Promise<DeskAnswer> {
    const done = (await this.#mesh.operate({ action: 'calibrate', target })) as { clusters?: number };
    const rounds = await this.#mesh.measure(MEASURED_TIMES);
    const status = await this.#mesh.status();
    return {
      ok: true,
      says: [
        { text: `measured everybody ${rounds} times: mean impedance ${formatDuration(status.meanImpedanceMs)}`, tone: 'strong' },
        ...((done.clusters ?? 0) === 0 ? [] : [{ text: `${many(done.clusters!, 'cluster')} learn again`, tone: 'dim' } as const]),
      ],
      data: { ...done, rounds, meanImpedanceMs: status.meanImpedanceMs },
    };
  }

  async #backup(file: string): Promise<DeskAnswer> {
    const done = await this.#mesh.backup(file);
    const says = [
      {
        text: `${many(done.agents, 'agent')} and ${many(done.records, 'record')} in ${file}, ${Math.ceil(done.bytes / 1_000)} kB`,
        tone: 'strong',
      },
    ] as const;
    return { ok: true, says, data: done, next: `skein mesh down && skein mesh restore ${file}` };
  }

  #isLost(agent: number): boolean {
    return this.#mesh.picture.isLost(agent);
  }

  #lost(agents: Uint32Array): number {
    let lost = 0;
    for (const agent of agents) if (this.#isLost(agent)) lost += 1;
    return lost;
  }
}

function answerOf({ result, picture }: Told, says: readonly Line[]): DeskAnswer {
  const { status, recommendation } = result;
  const ok = status === 'SUCCESS' || status === 'COMPLETE';
  const more: Line[] = ok ? [] : [{ text: `${status}${recommendation === '' ? '' : `: ${recommendation}`}`, tone: 'alarm' }];
  // It went on where some were missing.
  if (ok && recommendation !== '') more.push({ text: `noted: ${recommendation}`, tone: 'conflict' });
  return { ok, says: status === 'REFUSED' ? more : [...says, ...more], data: { result, picture } };
}

/** One for each agent would be thousands of them. */
function programsAreFew(capability: string): DeskAnswer {
  const why = `${capability} is done by programs, which are not started for all agents at once: say how many, without a strategy`;
  return refused(why, `skein ask "..." --capability ${capability} --sample 3`);
}

function optionsOf({ strategy, capability, priority, at, approvedBy }: DeskRequest, where: mesh.Where | undefined): AskOptions {
  return {
    ...(isCascade(strategy) ? { strategy } : {}),
    ...(where === undefined ? {} : { where }),
    ...(capability === undefined ? {} : { capability }),
    ...(priority === undefined ? {} : { priority }),
    ...(at === undefined ? {} : { at }),
    ...(approvedBy === undefined ? {} : { approvedBy }),
  };
}

/** As somebody would have typed it. */
function commandOf({ verb, text, target, capability, sample, strategy, stages, count: number }: DeskRequest): string {
  const said = text === undefined ? '' : ` "${text}"`;
  if (verb === 'say') return `skein mesh${said}`;
  const own = OWN_VERBS.has(verb) ? 'mesh ' : '';
  const much = number === undefined ? '' : verb === 'kill' ? ` ${number}%` : ` ${number}`;
  const meant =
    target === undefined || (target === 'mesh' && verb === 'kill')
      ? ''
      : ['broadcast', 'ask', 'delegate'].includes(verb)
        ? ` --to ${target}`
        : ` ${target}`;
  const wants = capability === undefined ? '' : /^(ex|in)clude$/.test(verb) ? ` ${capability}` : ` --capability ${capability}`;
  const way = `${strategy === undefined ? '' : ` --strategy ${strategy}`}${stages === undefined ? '' : ` --stages ${stages.join(',')}`}`;
  return `skein ${own}${verb}${said}${much}${meant}${wants}${sample === undefined ? '' : ` --sample ${sample}`}${way}`;
}

function check(good: boolean, text: string): Line {
  return good ? { text: `ok    ${text}`, tone: 'dim' } : { text: `look  ${text}`, tone: 'strong' };
}

function nameOf(target: string): string {
  return target === 'mesh' ? 'the mesh' : target;
}

function unknownTarget(target: string): DeskAnswer {
  return refused(`there is no ${target} in this mesh: mesh, sector/N, cluster/N, agent/N or class/A to F`, 'skein status mesh');
}
