/**
 * Runs steps against real memories and against a model, and compares the two. In the model a home
 * is a set of events, and a sync is the union of the events in the scopes that two homes share.
 * Every text is one unique word, so that files can be searched for it.
 */
import { createHash } from 'node:crypto';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { openMemory, sharing } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { filesHolding } from './erased-text.ts';
import { inThePast, syncPair } from './sync-pair.ts';

const [ANN, BEN] = ['agent:memory/ann', 'agent:memory/ben'];
const [PRIVATE, UNIVERSAL] = ['agent/ann', 'universal'];
const HOMES_MAX = 5;
const CHURN = 1040; // compaction starts at 1,024 operations
const WEIGHTS = {
  learn: 6,
  revise: 4,
  promote: 2,
  share: 1,
  forget: 3,
  sync: 8,
  close: 3,
  copy: 1,
  age: 1,
  churn: 1,
};

/**
 * A step is a kind, a home and a further choice. The numbers are taken modulo what there is to
 * choose from.
 */
export function stepsOf(seed, count) {
  const kinds = Object.entries(WEIGHTS).flatMap(([kind, weight]) =>
    Array.from({ length: weight }, () => kind),
  );
  const steps = Array.from({ length: count }, (_, i) => {
    const random = createHash('sha256').update(`${seed} ${i}`).digest();
    return [kinds[random.readUInt16BE(0) % kinds.length], random[2] % 60, random[3] % 60];
  });
  // In every run, two homes compact before they first meet, and later one of them compacts
  // operations that they share.
  steps.splice(Math.floor(count / 2), 0, ['churn', 0, 0], ['sync', 0, 0], ['age', 0, 1]);
  const first = steps.findIndex(([kind]) => kind === 'sync' || kind === 'share');
  steps.splice(
    first,
    0,
    ['learn', 0, 1],
    ['learn', 1, 1],
    ['churn', 0, 0],
    ['churn', 1, 0],
    ['age', 0, 0],
  );
  return steps;
}

/**
 * Returns how many operations were compacted. `fault` plants a defect, which the checks must find.
 */
export async function runModel(seed, steps, fault = null) {
  const world = new World(fault);
  await inThePast(0, async (pass) => {
    try {
      for (const [kind, home, choice] of steps) {
        await world[kind](world.homes[home % world.homes.length], choice, pass);
      }
      await world.converge();
    } catch (cause) {
      const what = `seed ${seed} failed; repeat it with SKEIN_CHAOS_SEED=${seed.replace(/\/\d+$/, '')}`;
      throw new Error(`${what}\n${world.log.join('\n')}\n${cause.message}`, { cause });
    } finally {
      await Promise.allSettled(world.homes.map((home) => home.memory?.close()));
    }
  });
  return world.compacted;
}

class World {
  root = temporaryDirectory('model');
  homes = [];
  log = [];
  /** The shares that ben accepted: `{ origin, word }`. */
  accepted = [];
  compacted = 0;
  words = 0;

  constructor(fault) {
    this.fault = fault;
    for (const agent of [ANN, ANN, BEN]) this.add(agent, []);
    this.ben = this.homes[2];
  }

  async learn(home, choice) {
    const scope = home === this.ben || choice % 3 === 0 ? UNIVERSAL : PRIVATE;
    const word = this.word();
    this.log.push(`${home.name} learns ${word} in ${scope}`);
    const id = await (await this.open(home)).learn({ text: word, scope });
    home.events.add({ kind: 'learn', id, scope, word });
  }

  async revise(home, choice) {
    const memory = pick(originals(home), choice);
    if (memory === undefined) return;
    const { id, scope } = memory;
    const word = this.word();
    this.log.push(`${home.name} revises ${id} to ${word}`);
    await (await this.open(home)).revise(id, { text: word });
    home.events.add({ kind: 'revise', id, scope, word, replaces: wordsOf(home.events, id) });
  }

  async promote(home, choice) {
    const isCopied = ({ id }) => [...home.events].some(({ origin }) => origin === id);
    const memory = pick(
      originals(home).filter((each) => each.scope === PRIVATE && !isCopied(each)),
      choice,
    );
    if (memory === undefined) return;
    this.log.push(`${home.name} promotes ${memory.id}`);
    const opened = await this.open(home);
    const id = await opened.promote(memory.id, UNIVERSAL);
    home.events.add({
      kind: 'learn',
      id,
      scope: UNIVERSAL,
      word: opened.get(memory.id).text,
      origin: memory.id,
    });
  }

  async share(home, choice) {
    if (home === this.ben) return;
    await this.meet(home, this.ben);
    const memory = pick(
      originals(home).filter(({ scope }) => scope === PRIVATE),
      choice,
    );
    if (memory === undefined) return;
    this.log.push(`${home.name} shares ${memory.id} with ben, who accepts`);
    const opened = await this.open(home);
    await opened.share([memory.id], BEN);
    this.accepted.push({ origin: memory.id, word: opened.get(memory.id).text });
    await this.meet(home, this.ben);
    const recipient = await this.open(this.ben);
    const offers = await recipient.offers();
    expect(offers, 'the offers at ben').toHaveLength(1);
    await recipient.accept(offers[0], 1000);
  }

  async forget(home, choice) {
    const memory = pick(originals(home), choice);
    if (memory === undefined) return;
    const { id, scope } = memory;
    this.log.push(`${home.name} forgets ${id}`);
    const opened = await this.open(home);
    await (this.fault === 'forget only hides' ? opened.retract(id) : opened.erase(id));
    home.events.add({ kind: 'erase', id, scope });
    eraseCopies(home);
    await this.check(home);
    this.expectNowhere(home, wordsOf(home.events, id), 'erased');
  }

  async sync(home, choice) {
    const others = this.homes.filter((each) => each !== home);
    await this.meet(home, pick(others, choice));
  }

  async close(home) {
    if (home.memory === null) return;
    this.log.push(`${home.name} closes`);
    this.compacted += home.memory.metrics().skein_memory_cut_operations_total ?? 0;
    await home.memory.close();
    home.memory = null;
  }

  async copy(home) {
    if (home === this.ben || this.homes.length === HOMES_MAX) return;
    await this.open(home);
    await this.close(home);
    const copy = this.add(ANN, home.events);
    this.log.push(`${home.name} is copied to ${copy.name}`);
    cpSync(home.options.home, copy.options.home, { recursive: true });
  }

  /**
   * After 10 days operations may be compacted; after 40, compaction no longer waits for absent
   * replicas.
   */
  async age(_, choice, pass) {
    for (const home of this.homes) await this.close(home);
    const days = choice % 2 === 0 ? 10 : 40;
    this.log.push(`${days} days pass, and every home compacts`);
    pass(days);
    for (const home of this.homes) await (await this.open(home)).settled({ cut: true });
  }

  /** Writes enough operations for compaction, without changing what the model sees. */
  async churn(home, choice) {
    const scope = home === this.ben || choice % 3 === 2 ? UNIVERSAL : PRIVATE;
    this.log.push(`${home.name} writes ${CHURN} operations in ${scope}`);
    const opened = await this.open(home);
    const id = await opened.learn({ text: 'filler', scope });
    for (let done = 0; done < CHURN; done += 104) {
      await Promise.all(Array.from({ length: 104 }, (_, i) => opened.archive(id, i % 2 === 0)));
    }
  }

  /**
   * Syncs everyone with everyone, then checks that all agree, nothing is lost, and erased and
   * private words are in no file.
   */
  async converge() {
    const [hub, ...others] = this.homes;
    for (const home of [...others, ...others.slice(0, -1)]) await this.meet(hub, home);
    for (const home of others) {
      if (home !== this.ben && this.accepted.length > 0) await this.meet(home, this.ben);
    }
    const views = [];
    for (const home of this.homes) views.push(await this.check(home));
    for (const [i, home] of this.homes.entries()) {
      const expected = views[0].filter(({ scope }) => home !== this.ben || scope === UNIVERSAL);
      expect(views[i], `${home.name} and ${hub.name} have converged`).toEqual(expected);
    }
    const erased = new Set(
      [...hub.events].flatMap(({ kind, id }) => (kind === 'erase' ? [id] : [])),
    );
    const taken = this.ben.memory
      .engrams()
      .flatMap(({ scope, text }) => (scope === 'agent/ben' ? [text] : []));
    const kept = this.accepted.flatMap(({ origin, word }) => (erased.has(origin) ? [] : [word]));
    expect([...new Set(taken)].map(String).toSorted(), 'the shares at ben').toEqual(
      [...new Set(kept)].map(String).toSorted(),
    );
    for (const home of this.homes) await this.close(home);
    const gone = [...erased].flatMap((id) => wordsOf(hub.events, id));
    for (const home of this.homes) this.expectNowhere(home, gone, 'erased');
    const given = new Set([...this.accepted, ...this.ben.events].map(({ word }) => word));
    const secrets = [...hub.events].flatMap(({ word }) =>
      word === undefined || given.has(word) ? [] : [word],
    );
    this.expectNowhere(this.ben, secrets, 'private');
  }

  async meet(a, b) {
    this.log.push(
      `${a.name}${a.memory ? ' (open)' : ''} syncs with ${b.name}${b.memory ? ' (open)' : ''}`,
    );
    const withholds = (options) => (peer) => ({
      ...sharing(options)(peer),
      scopes: [UNIVERSAL],
      only: true,
    });
    const { results } = await syncPair(
      a.options,
      b.options,
      this.fault === 'sync skips a scope' ? { offers: withholds } : {},
    );
    expect(
      results
        .flatMap(({ scope, detail }) => (detail === '' ? [] : `${scope}: ${detail}`))
        .join(', '),
    ).toBe('');
    const isShared = ({ scope }) => scope === UNIVERSAL || a.options.agent === b.options.agent;
    for (const [from, to] of [
      [a, b],
      [b, a],
      [a, b],
    ]) {
      for (const event of from.events) if (isShared(event)) to.events.add(event);
      eraseCopies(to);
    }
    for (const home of [a, b]) if (home.memory !== null) await this.check(home);
  }

  async open(home) {
    if (home.memory !== null) return home.memory;
    this.log.push(`${home.name} opens`);
    home.memory = await openMemory(home.options);
    await this.check(home);
    return home.memory;
  }

  /**
   * The home holds exactly the memories of the model, and shows every revision that no other has
   * replaced.
   */
  async check(home) {
    const opened = await this.open(home);
    await opened.settled();
    const view = opened
      .engrams()
      .filter(({ scope, text }) => scope !== 'agent/ben' && text.startsWith('zq'))
      .map(({ id, scope, text }) => ({ id, scope, text }))
      .toSorted((a, b) => (a.id < b.id ? -1 : 1));
    const expected = alive(home).map(({ id }) => id);
    expect(view.map(({ id }) => id).join(' '), `the memories of ${home.name}`).toBe(
      expected.map(String).toSorted().join(' '),
    );
    const sides = (await opened.conflicts())
      .flatMap((conflict) => conflict.sides.map(({ text }) => text))
      .join(' ');
    for (const { id, text } of view) {
      const replaced = [...home.events].flatMap((event) =>
        event.id === id ? (event.replaces ?? []) : [],
      );
      const latest = wordsOf(home.events, id).filter((word) => !replaced.includes(word));
      expect(latest, `the text of ${id} at ${home.name}`).toContain(text);
      const hidden = latest.filter((word) => word !== text && !sides.includes(word));
      expect(hidden, `concurrent revisions of ${id} that ${home.name} hides`).toEqual([]);
    }
    return view;
  }

  expectNowhere(home, words, why) {
    for (const word of new Set(words)) {
      expect(
        filesHolding(home.options.home, word).join(' '),
        `files of ${home.name} with the ${String(why)} word ${String(word)}`,
      ).toBe('');
    }
  }

  add(agent, events) {
    const name = `${agent === ANN ? 'ann' : 'ben'}${this.homes.length}`;
    const home = {
      name,
      options: { home: join(this.root, name), agent },
      events: new Set(events),
      memory: null,
    };
    this.homes.push(home);
    return home;
  }

  /** Letters only, and no ending that a stemmer would remove. */
  word() {
    const random = createHash('sha256')
      .update(`word ${this.words++}`)
      .digest();
    return `zq${Array.from(random.subarray(0, 10), (byte) => 'bcdfghjkmnpqrtvw'[byte % 16]).join('')}x`;
  }
}

function pick(all, choice) {
  return all[choice % all.length];
}

function alive({ events }) {
  const all = [...events];
  return all.filter(
    ({ kind, id }) =>
      kind === 'learn' && !all.some((other) => other.kind === 'erase' && other.id === id),
  );
}

function originals(home) {
  return alive(home).filter(({ origin }) => origin === undefined);
}

function wordsOf(events, id) {
  return [...events].flatMap((event) =>
    event.id === id && event.word !== undefined ? [event.word] : [],
  );
}

/** A home that knows of an erasure and of a copy erases the copy. */
function eraseCopies(home) {
  for (const { id, scope, origin } of alive(home)) {
    if ([...home.events].some((event) => event.kind === 'erase' && event.id === origin)) {
      home.events.add({ kind: 'erase', id, scope });
    }
  }
}
