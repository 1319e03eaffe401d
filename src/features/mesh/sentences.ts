/**
 * Sentences to a live mesh, understood by rules over its verbs: what is not understood is said, with what would be. Owns what the last
 * one was about and what was offered; whatever changes something is shown first and done after a yes.
 */
import type { InHand } from './io/index.ts';
import type { DeskAnswer, DeskRequest } from './commands/types.ts';
import { count, type Line, many, refused, SHOWN } from './format.ts';
import type { LiveMesh } from './live-mesh.ts';
import { formatDuration } from '../../kernel/duration.ts';

/** What is offered and waits for a yes. */
export interface Offer {
  readonly says: string;
  /** Other words for the action that a confirmation may repeat, as in "yes, go on". */
  readonly synonyms?: string;
  /** It ends what somebody stopped. */
  readonly loosens?: boolean;
  act(): Promise<DeskAnswer>;
}
/** Whoever comes back from lunch has to read it again. */
const OFFERED_MS = 300_000;
/** With the words of what was offered, or none: "yes, but tell me first" is no yes. */
const YES =
  /^(?:do it|yes|yeah|yep|sure|go ahead|please do|ok|okay)\b[\s,.!]*(?:(?:please|do it|do that|go ahead)\b[\s,.!]*)*(.*?)(?:\s+(?:them|it|for now|please))*[\s.!]*$/;
const SYNONYMS = {
  heal: 'start agents anew and tell them again what was said',
  freeze: 'operations under way finish',
  thaw: 'agents may go on',
} as const;
const DO_IT = 'skein mesh "do it"';
const EXAMPLES = `skein mesh "what's happening in sector 7?", "what are they stuck on?", "heal sector 7", "do it"`;

const BUSY_MS = 25; // so late are timers of a loop that has no time

export class Sentences {
  readonly #mesh: LiveMesh;
  readonly #do: (request: DeskRequest) => Promise<DeskAnswer>;
  /** "It": what the last answer was about, `sector/7`; null: the mesh. "They": those of it that were named. */
  #about: string | null = null;
  #agents: readonly number[] = [];
  #offer: (Offer & { readonly until: number }) | null = null;

  constructor(live: LiveMesh, act: (request: DeskRequest) => Promise<DeskAnswer>) {
    this.#mesh = live;
    this.#do = act;
  }

  /** "It" and "they" are these from now on. */
  about(target: string | null, agents: readonly number[] = []): void {
    this.#about = target;
    this.#agents = agents;
  }

  /** For the next sentence, when it is a yes. */
  offer(offer: Offer): void {
    this.#offer = { ...offer, until: Date.now() + OFFERED_MS };
  }

  /** Two things in one sentence are answered one after the other. `tightens`: whoever speaks may not end what somebody stopped. */
  async say(text: string, tightens = false): Promise<DeskAnswer> {
    const [first = '', second] = text.split(/,?\s+(?:and|then)\s+(?=(?:show|tell|say)\s+me\b|what|who|why)/i);
    const answer = await this.#sentence(first, tightens);
    if (second === undefined || !answer.ok) return answer;
    const offer = this.#offer;
    const more = await this.#sentence(second, tightens);
    if (answer.next !== DO_IT) return { ...more, says: [...answer.says, ...more.says] };
    // What was to be done is asked last: the next yes is for that.
    this.#offer = offer;
    return { ...more, says: [...more.says, ...answer.says], next: DO_IT };
  }

  async #sentence(text: string, tightens: boolean): Promise<DeskAnswer> {
    const said = text.toLowerCase().replaceAll('\u2019', "'").trim();
    const offer = this.#offer;
    this.#offer = null; // it is for the next sentence only
    const yes = YES.exec(said);
    if (yes !== null && offer !== null && offer.until > Date.now() && `${offer.says}\n${offer.synonyms ?? ''}`.includes(yes[1]!))
      return tightens && offer.loosens === true ? refused('this must be confirmed in a terminal', DO_IT) : offer.act();
    if (/^(no|nope|never mind|forget it)\b/.test(said) || /\b(don't|do not|never)\b/.test(said))
      return { ok: true, says: [{ text: 'no action taken', tone: 'dim' }] };
    if (yes !== null && yes[1] === '') return refused('there is no pending action to confirm', EXAMPLES);
    const named = /\b(sector|cluster|agent)s?\s*[#/-]?\s*(\d+)\b/.exec(said);
    const target = named === null ? null : `${named[1]}/${named[2]}`;
    if (target !== null) this.about(target);
    if (/\bstuck\b|\bwaiting\b|\bhang|\bbusy with\b/.test(said)) return this.#stuck(target);
    if (/\broute around\b|\bavoid\b/.test(said)) {
      const meant = target ?? (this.#agents.length === 0 ? this.#about : null);
      const agents = meant === null ? this.#agents : [...this.#mesh.agentsOf(meant)];
      if (agents.length === 0) return refused('name the agent, cluster or sector to route around', EXAMPLES);
      return this.#offered(this.routeAround(agents, meant));
    }
    if (/\bheal\b|\bfix\b|\brepair\b|\brestore\b|\brestart\b|\bbring .*back\b/.test(said)) {
      const meant = target ?? this.#about ?? 'mesh';
      const plan = await this.#do({ verb: 'heal', target: meant, plan: true });
      const says = plan.says[0]?.text;
      if (!plan.ok) return plan;
      return says === undefined
        ? this.#do({ verb: 'heal', target: meant })
        : this.#offered({ says, synonyms: SYNONYMS.heal, act: () => this.#do({ verb: 'heal', target: meant }) });
    }
    const stops = /\b(freeze|pause|stop|halt)\b/.test(said);
    if (stops || /\b(thaw|unfreeze|resume|go on|continue)\b/.test(said)) {
      const [verb, meant] = [stops ? 'freeze' : 'thaw', target ?? 'mesh'] as const;
      if (tightens && !stops) return refused('thawing must be confirmed in a terminal', `skein mesh thaw ${meant}`);
      const plan = await this.#do({ verb, target: meant, plan: true });
      if (!plan.ok) return plan;
      return this.#offered({
        says: plan.says[0]!.text,
        synonyms: SYNONYMS[verb],
        loosens: !stops,
        act: () => this.#do({ verb, target: meant }),
      });
    }
    const told = /^(?:please )?(?:tell|inform) (?:everybody|everyone|all(?: agents)?|them all)(?: that)?[:,]? +(.+)$/i.exec(
      text.trim(),
    )?.[1];
    if (told !== undefined) {
      const act = (): Promise<DeskAnswer> => this.#do({ verb: 'broadcast', text: told });
      return this.#offered({ says: `tell all agents "${told}"`, act });
    }
    const [, verb, words] = /^(ask|delegate|broadcast)\s+(.+)$/i.exec(text.trim()) ?? [];
    if (verb !== undefined) return refused(`${verb} is a separate command`, `skein ${verb.toLowerCase()} "${words}"`);
    if (/\b(kill|destroy|terminate)\b/.test(said))
      return refused('agents can be killed only with the kill command', `skein mesh kill ${target ?? '1%'}`);
    if (/\bconflict/.test(said))
      return this.#do({
        verb: 'conflicts',
        open: true,
        count: 10,
        ...(named?.[1] === 'agent' ? { target: target! } : {}),
      });
    if (target !== null) return this.#do({ verb: 'status', target });
    if (/\bincident|\bwent wrong|\bgone wrong|\bfail|\bbroke|\bcrash/.test(said)) {
      this.about(null);
      return this.#do({ verb: 'incidents' });
    }
    if (/\bslow/.test(said)) return this.#slowest();
    if (/happening|how (is|are|many)|status|going on|\b(well|ok|okay|alright|healthy|up)\b/.test(said))
      return this.#do({ verb: 'status' });
    return refused(`did not understand "${text.slice(0, 80)}"`, EXAMPLES);
  }

  /** Of the whole mesh. */
  async #slowest(): Promise<DeskAnswer> {
    const sectors = await Promise.all(Array.from(this.#mesh.sectors.keys(), (sector) => this.#mesh.sector(sector)));
    const slow = sectors
      .flatMap((sector) => sector?.slowest ?? [])
      .toSorted((a, b) => b.impedanceMs - a.impedanceMs)
      .slice(0, SHOWN);
    this.about(
      null,
      slow.map(({ agent }) => agent),
    );
    const says = slow.map(({ agent, impedanceMs }) => ({
      text: `agent ${agent} (class ${this.#mesh.classOf(agent)}) needs ${formatDuration(impedanceMs)} to be ready`,
    }));
    return { ok: true, says: [{ text: 'slowest agents', tone: 'strong' }, ...says], data: slow };
  }

  async #stuck(target: string | null): Promise<DeskAnswer> {
    const meant = target ?? this.#about;
    const agents = meant === null ? null : new Set(this.#mesh.agentsOf(meant));
    const all = await this.#mesh.inHand(200);
    const inHand = all.filter(({ agent }) => agents === null || agents.has(agent)).slice(0, 10);
    if (inHand.length === 0)
      return { ok: true, says: [{ text: `no agent${meant === null ? '' : ` in ${meant}`} is busy right now` }], data: [] };
    this.#agents = inHand.map(({ agent }) => agent);
    const causes = await Promise.all(inHand.map((each) => this.#causeOf(each, all)));
    const says = inHand.flatMap(({ agent, text, waitingOn, sinceMs }, i): Line[] => [
      { text: `agent ${agent} (class ${this.#mesh.classOf(agent)})`, tone: 'strong' },
      { text: `  task "${text}", waiting on ${waitingOn} for ${formatDuration(sinceMs)}` },
      { text: `  cause: ${causes[i]!}` },
    ]);
    const jobs = inHand.flatMap(({ operation }) => (operation.startsWith('job/') ? [Number(operation.slice(4))] : []));
    const offer = jobs.length > 0 ? this.#reassign(jobs) : this.routeAround(this.#agents);
    this.offer(offer);
    return {
      ok: true,
      says: [...says, { text: `to ${offer.says}, run: ${DO_IT}` }],
      data: inHand.map((each, i) => ({ ...each, cause: causes[i] })),
    };
  }

  /** As far as figures say it; a program that names what it waits for says more. */
  async #causeOf({ agent, waitingOn }: InHand, all: readonly InHand[]): Promise<string> {
    const alike = all.filter((each) => each.waitingOn === waitingOn).length - 1;
    if (!waitingOn.startsWith('its '))
      return alike > 0
        ? `${waitingOn} (${many(alike, 'other')} also waiting for it)`
        : `${waitingOn} (no other agent is waiting for it)`;
    const row = await this.#mesh.agent(agent);
    if (row !== null && row.wakeLateMs > BUSY_MS)
      return `its host is overloaded: timers fire ${formatDuration(row.wakeLateMs)} late`;
    return `${waitingOn} has not finished${row === null ? '' : `; it normally takes ${formatDuration(row.serviceMs)}`}`;
  }

  /** Ended where they are, and given to the best of the others. */
  #reassign(jobs: readonly number[]): Offer {
    return {
      says: `take ${jobs.length === 1 ? 'job' : 'jobs'} ${jobs.join(', ')} away and give ${jobs.length === 1 ? 'it' : 'them'} to other agents`,
      act: async () => {
        const says: Line[] = [];
        for (const number of jobs) {
          // oxlint-disable no-await-in-loop -- a handful, one after another
          const job = await this.#mesh.job(number);
          if (job?.agent == null || job.ended_at !== null) continue;
          await this.#mesh.cancel(number);
          await this.#mesh.finished(number);
          await this.#mesh.operate({ action: 'route-around', target: `agent/${job.agent}` });
          says.push(...(await this.#do({ verb: 'delegate', text: job.text, capability: job.capability })).says);
          // oxlint-enable no-await-in-loop
        }
        return {
          ok: says.length > 0,
          says: says.length > 0 ? says : [{ text: 'those jobs have already ended' }],
          next: 'skein mesh jobs',
        };
      },
    };
  }

  /** `target`: who they are together. */
  routeAround(agents: readonly number[], target: string | null = null): Offer {
    const targets = target === null ? agents.map((agent) => `agent/${agent}`) : [target];
    const [only] = targets;
    const named = targets.slice(0, SHOWN).join(', ') + (targets.length > SHOWN ? ` and ${targets.length - SHOWN} more` : '');
    const who = agents.length === 1 ? 'which gets no work until it is' : 'which get no work until they are';
    const all = targets.length === agents.length ? who : `whose ${count(agents.length)} agents get no work until they are`;
    return {
      says: `route around ${named}, ${all} healed`,
      act: async () => {
        for (const each of targets)
          // oxlint-disable-next-line no-await-in-loop -- a handful
          await this.#mesh.operate({ action: 'route-around', target: each });
        return {
          ok: true,
          says: [{ text: `routing updated: traffic now avoids ${named}`, tone: 'strong' }],
          data: { agents },
          next: `skein heal ${targets.length === 1 ? only! : 'mesh'}`,
        };
      },
    };
  }

  /** Shows what it would do, and waits for a yes. */
  #offered(offer: Offer): DeskAnswer {
    this.offer(offer);
    return {
      ok: true,
      says: [{ text: offer.says }, { text: 'reply "do it" to confirm', tone: 'dim' }],
      next: DO_IT,
    };
  }
}
