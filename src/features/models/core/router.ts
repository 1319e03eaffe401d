/**
 * Which model server gets which request, and when: the one that will have its first word soonest, by what it still has to read and what
 * of this prompt it has not read yet. Longest prefix alone would send everybody to one server, because all prompts begin alike.
 *
 *   ask ──▶ line (callers take turns) ──next──▶ send ──▶ begun ──▶ ended
 *                    ▲                            └── failed, or busy, before its first word: another server
 *
 * A machine and no room: all it knows is about connections that end with the process, so there is nothing to store or to replay. It sends
 * nothing and has no clock; `next` gives what is to be done, until null. The same code runs on recorded traffic.
 * The rule is that of NVIDIA Dynamo's router; bench/routing.bench.ts has it beside others.
 */
import type { inference } from '../../../contracts/index.ts';
import type { Admission } from '../../../structures/index.ts';
import { FairLine } from './fair-line.ts';
import { type Reading, Server, SILENCES_MAX } from './server.ts';

type Ask = inference.Ask;
type End = inference.End;
type Step<A> = inference.Step<A>;

export interface RouterOptions {
  readonly servers: number;
  /** Requests that one server has at once. */
  readonly atOnce: number;
  /** What the cache of one server holds. */
  readonly cacheBlocks: number;
  /** Requests that wait here. */
  readonly waitingMax: number;
}

interface Place {
  /** Who waits in one line can go to the same servers, so that nobody waits behind somebody whose server is full. */
  line: string;
  /** Servers that failed it or refused it. */
  readonly tried: Set<number>;
  failures: number;
  sent: Sent | null;
}

interface Sent {
  readonly server: number;
  readonly admission: Admission;
  readonly reading: Reading;
  isBegun: boolean;
}

const FAILURES_MAX = 3; // a request that brings servers down must not meet all of them; fewer, and two bad ones among many fail their callers

export class Router<A extends Ask> {
  readonly #servers: readonly Server[];
  readonly #atOnce: number;
  readonly #line: FairLine<A>;
  readonly #places = new Map<A, Place>();
  readonly #due: Step<A>[] = [];

  constructor({ servers, atOnce, cacheBlocks, waitingMax }: RouterOptions) {
    this.#servers = Array.from({ length: servers }, () => new Server(cacheBlocks));
    this.#atOnce = atOnce;
    this.#line = new FairLine(waitingMax);
  }

  get waiting(): number {
    return this.#line.size;
  }

  ask(ask: A): void {
    const place: Place = { line: '', tried: new Set(), failures: 0, sent: null };
    this.#places.set(ask, place);
    this.#wait(ask, place);
  }

  /** What is to be done now; null = nothing before something ends or time passes. */
  next(now: number): Step<A> | null {
    for (let due; (due = this.#due.shift()) !== undefined;)
      if (due.kind !== 'cut' || this.#isWaitingFor(due.ask, due.server)) return due;
    let best: number | 'down' | null = null;
    const ask = this.#line.take((each) => (best = this.#bestFor(each, now)) !== null);
    if (ask === null || best === null) return null;
    if (best === 'down') {
      this.#places.delete(ask);
      return { kind: 'refuse', ask, why: 'down' };
    }
    const server = this.#servers[best]!;
    const held = server.cache.held(ask.blocks);
    const admission = server.breaker.admit(now);
    this.#places.get(ask)!.sent = { server: best, admission, isBegun: false, reading: server.send(ask, now) };
    return { kind: 'send', ask, server: best, held };
  }

  /** Its answer began: no other server may give one. */
  begun(ask: A, now: number): void {
    const sent = this.#places.get(ask)?.sent ?? null;
    if (sent === null || sent.isBegun) return;
    sent.isBegun = true;
    this.#servers[sent.server]!.begun(sent.reading, now);
  }

  /** True: it waits for another server. `restMs`: for so long a busy one wants to hear nothing. */
  ended(ask: A, end: End, now: number, restMs = 0): boolean {
    const place = this.#places.get(ask);
    if (place === undefined) return false;
    const { sent, tried } = place;
    place.sent = null;
    if (sent === null) this.#line.remove(place.line, ask);
    else {
      const server = this.#servers[sent.server]!;
      server.ended(sent.reading, end === 'done' || sent.isBegun);
      if (end === 'busy') server.restsUntil = Math.max(server.restsUntil, now + restMs);
      if (end === 'gone') this.#giveUp(server, now);
      else if (end !== 'left') this.#report(server, sent.admission, end !== 'failed', now);
      tried.add(sent.server);
      place.failures += end === 'failed' ? 1 : 0;
      const isOver = end === 'done' || end === 'left' || sent.isBegun || place.failures === FAILURES_MAX;
      if (!isOver && this.#having(ask).some((i) => !tried.has(i) && this.#servers[i]!.state(now) === 'closed')) {
        this.#wait(ask, place);
        return true;
      }
    }
    this.#places.delete(ask);
    return false;
  }

  /** Whether a server answered when it was asked how it is, and which models it said it has; null = it did not say. */
  heard(index: number, answered: boolean, models: readonly string[] | null, now: number): void {
    const server = this.#servers[index]!;
    if (models !== null) server.models = new Set(models);
    server.silences = answered ? 0 : server.silences + 1;
    // That it answers such a question says little about its work: it counts only for who was given up.
    if (answered && server.state(now) === 'half-open') this.#report(server, server.breaker.admit(now), true, now);
    if (server.silences < SILENCES_MAX) return;
    this.#giveUp(server, now);
    for (const [ask, { sent }] of this.#places) if (sent?.server === index) this.#due.push({ kind: 'cut', ask, server: index });
  }

  picture(now: number): inference.ServerPicture[] {
    return this.#servers.map((server) => ({
      state: server.state(now) !== 'closed' ? 'down' : server.restsUntil > now ? 'busy' : 'up',
      running: server.running,
      blockMs: server.blockMs,
    }));
  }

  #wait(ask: A, place: Place): void {
    place.line = [ask.caller, ask.model, ...place.tried].join('\n');
    const refused = this.#line.add(place.line, ask, ask.blocks.length + 1);
    if (refused === null) return;
    this.#places.delete(refused);
    this.#due.push({ kind: 'refuse', ask: refused, why: 'full' });
  }

  #report(server: Server, admission: Admission, ok: boolean, now: number): void {
    if (admission.ok && server.breaker.report(admission.permit, ok, now) === 'open') server.cache.clear();
  }

  #giveUp(server: Server, now: number): void {
    server.breaker.trip(now);
    server.cache.clear(); // who starts again has forgotten
  }

  #isWaitingFor(ask: A, server: number): boolean {
    const sent = this.#places.get(ask)?.sent;
    return sent?.server === server && !sent.isBegun;
  }

  /** Those that say they have the model; where nobody says so all of them, because some take any name. */
  #having({ model }: Ask): readonly number[] {
    const all = this.#servers.map((_, i) => i);
    const having = all.filter((i) => this.#servers[i]!.models?.has(model) === true);
    return having.length > 0 ? having : all;
  }

  /** null: it has to wait. */
  #bestFor(ask: A, now: number): number | 'down' | null {
    const { tried } = this.#places.get(ask)!;
    let best: number | 'down' | null = 'down';
    let least = Infinity;
    for (const i of this.#having(ask)) {
      const server = this.#servers[i]!;
      if (tried.has(i) || server.state(now) !== 'closed') continue;
      if (best === 'down') best = null;
      if (server.running >= this.#atOnce || server.restsUntil > now) continue;
      const cost = server.cost(ask.blocks, now);
      if (cost < least) [best, least] = [i, cost];
    }
    return best;
  }
}
