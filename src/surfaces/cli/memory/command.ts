/** `skein memory`: what agents and people learned here; found again, compared with other places, and settled where it contradicts itself. */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { type Duplex, duplexPair } from 'node:stream';
import {
  dropScope,
  isOfAnother,
  listMemories,
  type MemoryAccess,
  type MemoryOptions,
  rekeyMemory,
  sharing,
  type Sharing,
  type StreamSync,
  syncOverStream,
} from '../../../features/memory/index.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { memory } from '../../../contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf, isHomeNamed } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import { iso } from '../../shared/summary.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { checkpoint } from './checkpoint.ts';
import { card, encrypt, revoke, wholeScope } from './encryption.ts';
import { forgetAll } from './forget-all.ts';
import type { Say } from './output.ts';
import { isOfFleet, isServed, refuseIfOpen, type Target, targetsOf, withMemory } from './targets.ts';
import { beside, bytes, type Cell, clean, plural, symbol, table, wrap } from '../../shared/terminal.ts';
import { formatDuration } from '../../../kernel/duration.ts';

type Action = (opened: MemoryAccess, words: readonly string[], flags: Parsed, say: Say) => Promise<Outcome<ExitCode>>;

const DAY_MS = 86_400_000;

const ACTIONS: Readonly<Record<string, Action>> = {
  learn,
  conflicts,
  resolve: settle,
  share,
  accept,
  scopes,
  stats,
  gc,
  card,
  encrypt,
  seal: encrypt, // deprecated alias
  revoke,
};
const OTHERS = ['recall', 'forget', 'sync', 'serve', 'rekey', 'checkpoint'];
/** These begin a memory where there is none. */
const BEGIN = ['learn', 'card', 'encrypt', 'seal'];

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const [action = 'stats', ...words] = flags.words;
  const known = [...Object.keys(ACTIONS), ...OTHERS];
  if (!known.includes(action)) {
    const wrong = usage(`unknown memory command "${action}"${hint(action, known)}`, 'skein help memory');
    return fail(surface, json, wrong.problem);
  }
  // A named directory without state has no memories, and `forget --all` says that it deleted none.
  const found = homeOf(flags, surface, { create: isHomeNamed(flags, surface) && (action !== 'forget' || flags.on('all')) });
  if (!found.ok) return fail(surface, json, found.problem);
  const say: Say = (document, lines) => {
    emit(surface, json, document, lines);
    return 0;
  };
  try {
    const ended = await run(action, words, found.value, flags, { surface, json, say });
    return ended.ok ? ended.value : fail(surface, json, ended.problem);
  } catch (error) {
    return fail(surface, json, problemOf(error as Error));
  }
}

async function run(
  action: string,
  words: readonly string[],
  home: string,
  flags: Parsed,
  output: { readonly surface: Surface; readonly json: boolean; readonly say: Say },
): Promise<Outcome<ExitCode>> {
  const { surface, json, say } = output;
  const named = flags.text('host');
  const ofRuns = named === null && flags.text('home') === null;
  if (ofRuns && action !== 'forget') await learnFromRuns(home);
  const all = targetsOf(home, named);
  if (!all.ok) return all;
  const targets = all.value;
  const scope = flags.text('scope');
  const isWhole = action === 'forget' && words.length === 0;
  if (isWhole && scope === null) {
    if (flags.on('all')) return done(await forgetAll(home, targets, ofRuns, say));
    return usage('skein memory forget requires a memory id or --all', 'skein memory recall WORDS');
  }
  if (targets.length > 0 && action === 'recall') return recall(targets, words, flags, say);
  if (targets.length > 0 && action === 'forget' && !isWhole) return forget(targets, words[0]!, say);
  const creates = [...BEGIN, 'sync', 'serve'].includes(action);
  // These create the memory without a name rather than write to a program's own. A fleet's memory is meant for its operator too.
  const candidates =
    creates && named === null ? targets.filter((one) => one.options.host === undefined || isOfFleet(one)) : targets;
  if (candidates.length > 1 && candidates[0]!.options.host !== undefined) {
    const hosts = candidates.map(({ options }) => options.host);
    return usage(`${home} has several memories: ${hosts.join(', ')}`, `skein memory ${action} --host ${hosts[0]}`);
  }
  const target = candidates[0] ?? { options: { home }, stored: null };
  const { options } = target;
  if (isWhole || ['serve', 'sync', 'rekey'].includes(action)) await refuseIfOpen(target, isWhole ? 'forget --scope' : action);
  if (action === 'serve') return done(await serve(options, flags, surface, json));
  if (action === 'sync') return done(await sync(options, words, flags, surface, json));
  if (action === 'rekey') return done(await rekey(options, say));
  if (!creates && targets.length === 0) {
    return done(
      say({ schema: 'skein.memory-empty.v1', home }, (style) => [
        'there are no memories yet',
        style.paint('dim', "add one with skein memory learn 'TEXT'; skein run also adds memories"),
      ]),
    );
  }
  if (isWhole) {
    const count = await dropScope(options, scope!);
    return done(
      say({ schema: 'skein.memory-scope-forgotten.v1', scope, memories: count }, () => [
        `removed ${plural(count, 'memory', 'memories')} of ${scope} from this replica; their owner keeps them`,
      ]),
    );
  }
  if (action === 'checkpoint') return done(await checkpoint(options, words, flags, output));
  const others = targets.flatMap((one) => (one === target ? [] : (one.options.host ?? [])));
  const sayWithHost: Say = (document, lines) =>
    say({ ...document, ...(options.host === undefined ? {} : { host: options.host }) }, (style) => [
      ...lines(style),
      ...(others.length === 0
        ? []
        : [style.paint('dim', clean(`other memories here: ${others.join(', ')}; select one with --host`))]),
    ]);
  // The agents of a fleet share the scope `universal`, and would not see the user's private one.
  const shared = action === 'learn' && scope === null && isOfFleet(target);
  const given: Parsed = shared ? { ...flags, text: (name) => (name === 'scope' ? 'universal' : flags.text(name)) } : flags;
  return withMemory(target, (opened) => ACTIONS[action]!(opened, words, given, sayWithHost));
}

function problemOf({ name, message }: Error): Problem {
  return { kind: name === 'MemoryRefused' ? 'refused' : 'missing', what: message, details: [], next: '' };
}

/** Adds what the repository's runs have shown since. While a program has the memory open, that is left for a later command. */
async function learnFromRuns(home: string): Promise<void> {
  if (basename(home) !== '.skein' || !existsSync(join(home, 'runs'))) return;
  const stored = listMemories(home).find(({ host }) => host === null) ?? null;
  if (await isServed({ options: { home }, stored })) return;
  await (await import('../../../features/run/index.ts')).rememberRuns(dirname(home));
}

async function learn(opened: MemoryAccess, words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const text = words.join(' ').trim();
  if (text === '') return usage('skein memory learn requires text', "skein memory learn 'the build needs node 24'");
  if (text.length > memory.TEXT_CHARS_MAX) {
    const what = `the text has ${text.length} characters; the limit is ${memory.TEXT_CHARS_MAX}`;
    return usage(what, 'store it in a file, and learn a summary with the path');
  }
  const confidence = flags.text('confidence');
  const percent = confidence === null ? null : Number(confidence);
  if (percent !== null && !(percent >= 0 && percent <= 100))
    return usage(`--confidence ${confidence} is not a percentage from 0 to 100`, '--confidence 80');
  const fact = flags.text('fact')?.split(/\s*=\s*/);
  if (fact !== undefined && fact.length !== 2)
    return usage('--fact must have the form SUBJECT = VALUE, with one "="', "--fact 'default branch = main'");
  const scope = await scopeOf(opened, flags);
  if (typeof scope === 'object' && scope !== null) return scope;
  const answer = await opened.say(memory.LearnIntent, {
    text,
    tags: [...flags.all('tag')],
    ...(scope === null ? {} : { scope }),
    ...(percent === null ? {} : { confidence: Math.round(percent * 10) }),
    ...(fact === undefined ? {} : { subject: fact[0]!, relation: 'is', object: fact[1]! }),
  });
  if (!answer.ok) return refused(answer);
  const { id = '', scope: where = '' } = answer;
  return done(
    say({ schema: 'skein.memory-learned.v1', id, scope: where, text }, (style) => [
      `${symbol(style, 'landed')} remembered in ${where}  ${style.paint('dim', id)}`,
    ]),
  );
}

/** Of `recall`: the least and the most that can be asked for. */
const RANGES = [
  ['limit', 1, 100],
  ['hops', 0, 3],
  ['days', 0, 36_500],
  ['confidence', 0, 100],
] as const;

/** By its whole name; null where none was named. `among`: one of these, or any that there may be. */
async function scopeOf(opened: MemoryAccess, flags: Parsed, among?: readonly string[]): Promise<string | null | Outcome<never>> {
  const named = flags.text('scope');
  if (named === null) return null;
  const scope = await wholeScope(opened, named);
  if (among === undefined ? /^(instance|agent|universal|collective\/[!-~]+)$/.test(scope) : among.includes(scope)) return scope;
  const known = among ?? [...(await opened.scopes()), 'instance', 'agent', 'universal'];
  return usage(`there is no scope ${scope} here${hint(scope, [...known])}`, 'skein memory scopes');
}

async function recall(targets: readonly Target[], words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const numbers = new Map<string, number>();
  for (const [name, least, most] of RANGES) {
    const text = flags.text(name);
    if (text === null) continue;
    const value = Number(text);
    if (!(Number.isInteger(value) && value >= least && value <= most)) {
      return usage(
        `--${name} ${text} is not a whole number from ${least} to ${most}`,
        `skein memory recall WORDS --${name} ${least + 1}`,
      );
    }
    numbers.set(name, value);
  }
  const [days, confidence] = [numbers.get('days'), numbers.get('confidence')];
  const limit = numbers.get('limit') ?? 10;
  const recalled = await recallFrom(targets, flags, {
    text: words.join(' '),
    limit,
    hops: numbers.get('hops') ?? 1,
    archived: flags.on('archived'),
    ...(flags.all('tag').length === 0 ? {} : { tags: [...flags.all('tag')] }),
    ...(days === undefined ? {} : { since: Date.now() - days * DAY_MS }),
    ...(confidence === undefined ? {} : { confidenceMin: confidence * 10 }),
  });
  if (!recalled.ok) return recalled;
  const { found, gaps } = recalled.value;
  const document = {
    schema: 'skein.memory-recalled.v1',
    ...recalled.value,
    found: found.map((each) => ({ ...each, at: iso(each.at) })),
  };
  return done(
    say(document, (style) => [
      ...found.flatMap((each) => {
        const mark = each.contested
          ? style.paint('conflict', symbol(style, 'conflict'))
          : style.paint('dim', symbol(style, 'waiting'));
        const who = `${each.why} ${symbol(style, 'between')} ${nameOf(each.author)}`;
        return [
          ...beside(style, `${mark} `, 2, clean(each.text), 4),
          ...wrap(style, clean(who), 2).map((line) => style.paint('dim', line)),
          style.paint(
            'dim',
            `  ${each.id} in ${each.scope}${each.host === undefined ? '' : ` of ${clean(each.host)}`}, ${Math.round(each.confidence / 10)} % confidence`,
          ),
        ];
      }),
      ...gaps.map((gap) => style.paint('dim', clean(gap))),
    ]),
  );
}

type Recalled = Omit<memory.Recalled, 'found'> & {
  readonly found: readonly (memory.Recalled['found'][number] & { host?: string })[];
};

/** Ranks of different memories cannot be compared, so their results take turns. A memory that cannot be searched becomes a gap. */
async function recallFrom(targets: readonly Target[], flags: Parsed, request: memory.RecallRequest): Promise<Outcome<Recalled>> {
  const search = async (opened: MemoryAccess, { host }: MemoryOptions): Promise<Outcome<Recalled>> => {
    const all = await opened.scopes();
    const scope = await scopeOf(opened, flags, all);
    if (typeof scope === 'object' && scope !== null) return scope;
    const searched = scope === null ? all.filter((each) => !each.startsWith('control/')).slice(0, 64) : [scope];
    const recalled = await opened.recall({ ...request, scopes: searched });
    return {
      ok: true,
      value: { ...recalled, found: recalled.found.map((each) => (host === undefined ? each : { ...each, host })) },
    };
  };
  const results = await Promise.all(targets.map((target) => tryWith(target, (opened) => search(opened, target.options))));
  const answers = results.flatMap((result) => (result.ok ? [result.value] : []));
  if (answers.length === 0 || targets.length === 1) return results[0]!;
  const found = answers
    .flatMap((answer) => answer.found.map((each, rank) => ({ each, rank })))
    .toSorted((a, b) => a.rank - b.rank)
    .slice(0, request.limit)
    .map(({ each }) => each);
  const gaps = results.flatMap((result, i) =>
    (result.ok ? result.value.gaps : [`not searched: ${result.problem.what}`]).map(
      (gap) => `${targets[i]!.options.host ?? 'default memory'}: ${gap}`,
    ),
  );
  return { ok: true, value: { ...answers[0]!, found, gaps } };
}

function tryWith<T>(target: Target, use: (opened: MemoryAccess) => Promise<Outcome<T>>): Promise<Outcome<T>> {
  return withMemory(target, use).catch((error: unknown) => ({ ok: false, problem: problemOf(error as Error) }));
}

async function conflicts(opened: MemoryAccess, _words: readonly string[], _flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const open = await opened.conflicts();
  const listed = open.map(({ question, sides, ...rest }) => ({
    ...rest,
    question: question === null ? null : { ...question, until: iso(question.until) },
    sides: sides.map((side) => ({ ...side, at: iso(side.at) })),
  }));
  return done(
    say({ schema: 'skein.memory-conflicts.v1', conflicts: listed }, (style) =>
      open.length === 0
        ? ['no open conflicts']
        : open.flatMap(({ id, kind, about, sides, scope, question }, at) => [
            ...(at === 0 ? [] : ['']),
            `${style.paint('conflict', `${symbol(style, 'conflict')} ${clean(about)}`)}  ${style.paint('dim', `${kind} in ${scope}`)}`,
            ...(question === null ? [] : wrap(style, `${clean(question.text)} (until ${iso(question.until).slice(11, 16)})`, 2)),
            ...sides.flatMap((side, i) => {
              const who = `${nameOf(side.author)}${side.local ? ', local' : ''}`;
              const facts = [
                who,
                `${Math.round(side.confidence / 10)} % confidence`,
                iso(side.at).slice(0, 16).replace('T', ' '),
              ];
              return [
                ...beside(style, `  ${style.paint('strong', String(i + 1))}  `, 5, clean(side.text), 6),
                style.paint('dim', `     ${facts.join(` ${symbol(style, 'between')} `)}`),
              ];
            }),
            style.paint('dim', `  skein memory resolve ${id.slice(0, 8)} 1 | both | newest | 'corrected text'`),
          ]),
    ),
  );
}

const TAKES = ['local', 'remote', 'newest', 'highest-confidence', 'merge', 'both'] as const;

async function settle(opened: MemoryAccess, words: readonly string[], _flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const [begin = '', ...rest] = words;
  const choice = rest.join(' ');
  const open = await opened.conflicts();
  const fitting = open.filter(({ id }) => begin !== '' && id.startsWith(begin));
  if (fitting.length !== 1) {
    const what =
      begin === ''
        ? 'skein memory resolve requires a conflict id'
        : fitting.length === 0
          ? `no open conflict has an id that begins with "${begin}"`
          : `${fitting.length} open conflicts have ids that begin with "${begin}"`;
    return usage(what, 'skein memory conflicts');
  }
  const conflict = fitting[0]!;
  const verdict = verdictOf(choice, conflict);
  if (verdict === null) {
    return usage(
      `choose a resolution: 1 to ${conflict.sides.length}, ${TAKES.join(', ')}, or the corrected text`,
      `skein memory resolve ${begin} 1`,
    );
  }
  const answer = await opened.say(memory.ResolveIntent, { conflict: conflict.id, verdict });
  if (!answer.ok) return refused(answer);
  const document = { schema: 'skein.memory-resolved.v1', conflict: conflict.id, about: conflict.about, verdict };
  return done(
    say(document, (style) => [
      `${symbol(style, 'landed')} ${clean(conflict.about)}: resolved; other replicas of ${conflict.scope} get the result at the next sync`,
    ]),
  );
}

/** What a person or a program says about a conflict; null where it says nothing that there is. */
function verdictOf(choice: string, { sides }: memory.Conflict): memory.Verdict | null {
  const side = /^[1-9][0-9]?$/.test(choice) ? Number(choice) - 1 : null;
  if (choice === '' || (side !== null && side >= sides.length)) return null;
  const take = TAKES.find((each) => each === choice.toLowerCase()); // questions offer `Local`
  return side !== null ? { side } : take === undefined ? { text: choice } : { take };
}

/** Asks a program: the conflict on its stdin, on its stdout what `resolve` takes, or nothing to let both stay. */
async function decided(opened: MemoryAccess, conflict: memory.Conflict, command: string): Promise<boolean> {
  const asked = spawnSync('/bin/sh', ['-c', command], { input: JSON.stringify(conflict), encoding: 'utf8' });
  if (asked.status !== 0)
    throw new Error(`${command} exited with ${asked.status ?? asked.signal}: ${asked.stderr.trim().slice(-500)}`);
  const verdict = verdictOf(asked.stdout.trim(), conflict);
  if (verdict !== null) await opened.resolve(conflict.id, verdict);
  return verdict !== null;
}

/** As `recall` and `learn` print it. */
const ID = /^[0-9a-f]{16}\.[0-9a-z]{1,7}$/;

function noMemory(id: string): Outcome<never> {
  return usage(`there is no memory ${id} here`, 'skein memory recall WORDS');
}

function noId(text: string): Outcome<never> {
  return usage(`"${text}" is not a memory id`, 'skein memory recall WORDS');
}

async function share(opened: MemoryAccess, words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const [scope, other] = [await scopeOf(opened, flags), flags.text('with')];
  if (typeof scope === 'object' && scope !== null) return scope;
  const id = words[0];
  if (id === undefined || (scope === null) === (other === null)) {
    return usage(
      'skein memory share requires a memory id and either --scope or --with',
      'skein memory share ID --scope universal, or --with agent:REALM/NAME',
    );
  }
  if (!ID.test(id)) return noId(id);
  const redact = flags.all('redact');
  const answer =
    scope !== null
      ? await opened.say(memory.PromoteIntent, { id, scope })
      : await opened.say(memory.ShareIntent, {
          ids: [id],
          with: other!,
          permission: 'read',
          ...(redact.length === 0 ? {} : { transform: { redact: [...redact], personal: true } }),
        });
  if (!answer.ok) return answer.reason === 'not-found' && answer.message.includes(id) ? noMemory(id) : refused(answer);
  const to = scope ?? other!;
  return done(
    say({ schema: 'skein.memory-shared.v1', id, with: to, copy: answer.id ?? null }, (style) => [
      `${symbol(style, 'landed')} ${scope === null ? 'offered a copy to' : 'copied to'} ${to}`,
    ]),
  );
}

/** Without words what others offer, else takes one of them. */
async function accept(opened: MemoryAccess, words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const offers = await opened.offers();
  if (words.length === 0) {
    return done(
      say({ schema: 'skein.memory-offers.v1', offers }, (style) =>
        offers.length === 0
          ? ['no pending offers']
          : offers.flatMap(({ from, engrams }, i) => [
              ...engrams.flatMap(({ text }) => beside(style, `${style.paint('strong', String(i + 1))}  `, 3, clean(text), 6)),
              style.paint('dim', `   from ${nameOf(from)}: skein memory accept ${i + 1} --confidence 80`),
            ]),
      ),
    );
  }
  const offer = offers[Number(words[0]) - 1];
  if (offer === undefined) return usage(`there is no offer ${words[0]}`, 'skein memory accept');
  const percent = Number(flags.text('confidence') ?? 100);
  if (!(percent >= 0 && percent <= 100))
    return usage('--confidence must be from 0 to 100', 'skein memory accept 1 --confidence 80');
  await opened.accept(offer, Math.round(percent * 10));
  const { share: id, from } = offer;
  return done(
    say({ schema: 'skein.memory-accepted.v1', share: id, from, confidence: percent }, (style) => [
      `${symbol(style, 'landed')} accepted, recorded as reported by ${nameOf(from)}`,
    ]),
  );
}

async function scopes(opened: MemoryAccess, _words: readonly string[], _flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const { scopes: all, peers } = await opened.stats();
  const sealed = new Map((await opened.federations()).map((each) => [`collective/${each.id}`, each]));
  const rows = all.map((each) => ({
    ...each,
    sealed: sealed.get(each.name)?.sealed ?? false,
    readable: sealed.get(each.name)?.readable ?? true,
    holders: peers.filter(({ scope }) => scope === each.name).map(({ peer }) => peer),
  }));
  const others = rows.filter(({ name }) => isOfAnother(opened.agent, name));
  return done(
    say({ schema: 'skein.memory-scopes.v1', scopes: rows }, (style) => [
      ...table(
        style,
        rows.map(({ name, engrams, conflicts: open, holders, sealed: isSealed, readable }): Cell[] => [
          { text: name },
          { text: readable ? plural(engrams, 'memory', 'memories') : 'relay only', tone: 'dim' },
          { text: isSealed ? 'encrypted' : '', tone: 'dim' },
          { text: open === 0 ? '' : plural(open, 'conflict'), tone: 'conflict' },
          { text: holders.length === 0 ? 'local only' : `also on ${plural(holders.length, 'other host')}`, tone: 'dim' },
        ]),
        [0],
        0,
      ),
      ...others.map(({ name }) => `${name} is another agent's private scope; to remove it: skein memory forget --scope ${name}`),
    ]),
  );
}

async function stats(opened: MemoryAccess, _words: readonly string[], _flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const found = await opened.stats();
  const offers = (await opened.offers()).length;
  const { health, peers } = found;
  return done(
    say(
      {
        schema: 'skein.memory-stats.v1',
        ...found,
        offers,
        peers: peers.map((each) => ({ ...each, equalAt: iso(each.equalAt), since: iso(each.since) })),
      },
      (style) => [
        `${plural(found.engrams, 'memory', 'memories')} by ${plural(found.authors, 'author')} in ${plural(found.scopes.length, 'scope')}, ${bytes(found.bytes)} of signed operations`,
        found.contested === 0
          ? 'no open conflicts'
          : style.paint(
              'conflict',
              `${symbol(style, 'conflict')} ${plural(found.contested, 'open conflict')}: skein memory conflicts`,
            ),
        ...(offers === 0 ? [] : [`${plural(offers, 'offer')} pending: skein memory accept`]),
        ...(peers.length === 0 ? [style.paint('dim', 'no other replicas; to add one: skein memory sync DIRECTORY')] : []),
        ...table(
          style,
          peers.map((each): Cell[] => [
            { text: each.peer.slice(each.peer.indexOf('/') + 1) },
            { text: each.scope, tone: 'dim' },
            {
              text: each.equalAt === 0 ? 'never synced' : `synced ${formatDuration(Date.now() - each.equalAt)} ago`,
              tone: 'dim',
            },
            { text: `${each.received} in, ${each.sent} out`, tone: 'dim' },
            { text: clean(each.detail), tone: 'alarm' },
          ]),
          [4, 1],
          0,
        ),
        ...found.troubles.map(({ who, what, scope }) => style.paint('alarm', clean(`${who} ${what} (${scope})`))),
        ...(health.status === 'unhealthy' && peers.some(({ detail }) => detail !== '')
          ? [style.paint('alarm', health.reason)]
          : []),
      ],
    ),
  );
}

/** What was put away long enough ago is erased everywhere: its words go, that there was something stays provable. */
async function gc(opened: MemoryAccess, _words: readonly string[], flags: Parsed, say: Say): Promise<Outcome<ExitCode>> {
  const days = Number(flags.text('days') ?? 90);
  if (!(days >= 0)) return usage(`--days ${flags.text('days')} is not a number of days`, '--days 90');
  const old = await opened.archivedBefore(Math.max(0, Date.now() - days * DAY_MS));
  for (const id of old) {
    // oxlint-disable-next-line no-await-in-loop -- each is an operation of its own
    const answer = await opened.say(memory.EraseIntent, { id, reason: `archived for ${days} days` });
    if (!answer.ok && answer.reason !== 'not-found') return refused(answer); // an erasure takes the duplicates with it
  }
  await opened.settled({ cut: true });
  const { bytes: left } = await opened.stats();
  return done(
    say({ schema: 'skein.memory-gc.v1', erased: old.length, days, bytes: left }, () => [
      old.length === 0
        ? `nothing was archived for more than ${plural(days, 'day')}; ${bytes(left)} in use`
        : `${plural(old.length, 'memory', 'memories')} archived for more than ${plural(days, 'day')} erased; ${bytes(left)} in use`,
    ]),
  );
}

/** Erases it in every memory that has it. One that cannot be asked fails the command, because it may have it. */
async function forget(targets: readonly Target[], id: string, say: Say): Promise<Outcome<ExitCode>> {
  if (!ID.test(id)) return noId(id);
  const erase = async (opened: MemoryAccess): Promise<Outcome<readonly string[] | null>> => {
    const answer = await opened.say(memory.EraseIntent, { id, reason: 'forgotten by a person' });
    if (!answer.ok) return answer.reason === 'not-found' ? { ok: true, value: null } : refused(answer);
    await opened.settled(); // what it was consolidated from goes too
    return { ok: true, value: answer.kept ?? [] };
  };
  const results = await Promise.all(targets.map((target) => tryWith(target, erase)));
  const erased = results.flatMap((result) => (result.ok && result.value !== null ? [result.value] : []));
  const failed = results.find((result) => !result.ok);
  if (failed !== undefined) {
    const details =
      erased.length === 0 ? [] : [`${id} was erased from ${plural(erased.length, 'other memory', 'other memories')}`];
    return { ok: false, problem: { ...failed.problem, details } };
  }
  if (erased.length === 0) return noMemory(id);
  const kept = [...new Set(erased.flat())];
  return done(
    say({ schema: 'skein.memory-forgotten.v1', id, kept }, () => [
      `forgot ${id}; other replicas of its scope forget it at the next sync`,
      ...kept.map(
        (each) => `${each} has the same text and was kept because other memories depend on it: skein memory forget ${each}`,
      ),
    ]),
  );
}

/** New keys for everything that is sealed on this disk; old copies of the store are worth nothing with them. */
async function rekey(options: MemoryOptions, say: Say): Promise<ExitCode> {
  const next = process.env.SKEIN_MEMORY_NEW_KEY ?? '';
  await rekeyMemory(options, next === '' ? null : next);
  return say({ schema: 'skein.memory-rekeyed.v1', home: options.home, passphrase: next !== '' }, () => [
    next === ''
      ? 're-encrypted the memory with new keys'
      : 're-encrypted the memory with new keys: set SKEIN_MEMORY_KEY to the new passphrase',
  ]);
}

/** The other end of `skein memory sync`: speaks over its own stdin and stdout. */
async function serve(options: MemoryOptions, flags: Parsed, surface: Surface, json: boolean): Promise<ExitCode> {
  if (process.stdout.isTTY) {
    const next = "skein memory sync 'ssh host skein memory serve --home DIR' (on the other machine)";
    return fail(
      surface,
      json,
      usage('skein memory serve is the remote end of a sync and cannot run in a terminal', next).problem,
    );
  }
  const shared = naming(sharing(options), flags.text('scope'));
  await syncOverStream({ readable: process.stdin, writable: process.stdout }, options, shared, 'serves');
  return 0;
}

/** With the scope that somebody named by its whole name, whoever the other one answers to. */
function naming(shared: Sharing, scope: string | null): Sharing {
  if (scope?.includes('/') !== true) return shared;
  return (peer) => {
    const all = shared(peer);
    return { ...all, scopes: [...new Set([...all.scopes, scope])] };
  };
}

async function sync(
  options: MemoryOptions,
  words: readonly string[],
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const [where] = words;
  if (where === undefined) {
    const next = "skein memory sync ../other-clone, or 'ssh host skein memory serve --home /path/.skein'";
    return fail(surface, json, usage('skein memory sync requires a directory or a command', next).problem);
  }
  const directory = resolve(surface.cwd, where);
  const isDirectory = existsSync(directory) && statSync(directory).isDirectory();
  if (!isDirectory && !where.includes(' ')) {
    return fail(
      surface,
      json,
      usage(`${where} is neither a directory nor a command`, 'skein memory sync ../other-clone').problem,
    );
  }
  const scope = flags.text('scope');
  const shared = sharing(options);
  // `universal` and `agent` by their names, a federation by the one that people gave it.
  const called = (name: string): boolean => name.split(/[/|]/)[0] === scope || name.includes(`/${scope}~`);
  const wanted: Sharing =
    scope === null || scope.includes('/')
      ? naming(shared, scope)
      : (peer) => {
          const all = shared(peer);
          const everybody = scope === 'universal' && !all.only ? [scope] : []; // also where nothing of it is here yet
          return { ...all, scopes: [...new Set([...everybody, ...all.scopes.filter(called)])], only: true };
        };
  const hook = flags.text('on-conflict');
  let said = '';
  let settled = 0;
  const settles = async (opened: MemoryAccess): Promise<boolean> => {
    const before = settled;
    // oxlint-disable-next-line no-await-in-loop -- one question after another
    if (hook !== null) for (const each of await opened.conflicts()) if (await decided(opened, each, hook)) settled += 1;
    return settled > before;
  };
  let result: StreamSync;
  try {
    if (isDirectory) {
      const other = { home: existsSync(join(directory, '.git')) ? join(directory, '.skein') : directory };
      const [near, far] = duplexPair();
      const both = (stream: Duplex) => ({ readable: stream, writable: stream });
      const serving = syncOverStream(both(far), other, naming(sharing(other), scope), 'serves');
      [result] = await Promise.all([syncOverStream(both(near), options, wanted, 'asks', settles), serving]);
    } else {
      const child = spawn('/bin/sh', ['-c', where], { stdio: ['pipe', 'pipe', 'pipe'] });
      child.stderr.on('data', (chunk: Buffer) => (said = (said + chunk.toString()).slice(-2000)));
      const stream = { readable: child.stdout, writable: child.stdin };
      result = await syncOverStream(stream, options, wanted, 'asks', settles).catch((error: unknown) => {
        child.kill();
        throw error;
      });
    }
  } catch (error) {
    const details = said.trim() === '' ? [] : said.trim().split('\n').slice(-3);
    const what = `sync with ${where} failed: ${(error as Error).message}`;
    return fail(surface, json, {
      kind: 'missing',
      what,
      details,
      next: 'check the peer, then run the sync again; it resumes where it stopped',
    });
  }
  const { results, peer, agent, sentBytes, receivedBytes } = result;
  if (results.length === 0 && scope !== null) {
    return fail(surface, json, usage(`neither replica shares a scope ${scope} with the other`, 'skein memory scopes').problem);
  }
  emit(surface, json, { schema: 'skein.memory-synced.v1', where, peer, sentBytes, receivedBytes, scopes: results }, (style) => [
    ...table(
      style,
      results.map((each): Cell[] => [
        { text: symbol(style, each.detail === '' ? 'landed' : 'refused'), tone: each.detail === '' ? 'plain' : 'alarm' },
        { text: each.scope },
        { text: each.received + each.sent === 0 ? 'up to date' : `${each.received} in, ${each.sent} out`, tone: 'dim' },
        { text: each.conflicts === 0 ? '' : plural(each.conflicts, 'conflict'), tone: 'conflict' },
        { text: clean(each.detail), tone: 'alarm' },
      ]),
      [4, 1],
      0,
    ),
    style.paint('dim', `${bytes(sentBytes)} sent, ${bytes(receivedBytes)} received`),
    ...(results.length > 0
      ? []
      : [`the replicas have no scope in common; to send a copy: skein memory share ID --with ${clean(agent)}`]),
    ...(results.some((each) => each.conflicts > 0) ? ['to list the conflicts: skein memory conflicts'] : []),
  ]);
  return results.every(({ detail }) => detail === '') ? 0 : 1;
}

function done(value: ExitCode): Outcome<ExitCode> {
  return { ok: true, value };
}

function refused({ message }: { readonly message: string }): Outcome<never> {
  return { ok: false, problem: { kind: 'refused', what: message, details: [], next: '' } };
}

/** `agent:memory/ann` is ann to people. */
function nameOf(author: string): string {
  return clean(author.slice(author.indexOf('/') + 1));
}
