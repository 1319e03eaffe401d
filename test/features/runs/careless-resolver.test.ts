/**
 * Two changes make random edits to a file. A careful resolver applies all of them, in any order and
 * with another layout, renames and rewrites, and answers when it is asked. A careless one drops or
 * comments out one edit of either side, whether it conflicts or not, and has no true answer. Few
 * names are used, so that most words recur.
 */
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { accountForHunks } from '../../../src/features/runs/delivery/conflicts/account-for-hunks.ts';
import {
  collectAnswers,
  inheritedByResolution,
  lossFeedback,
} from '../../../src/features/runs/delivery/core/resolutions.ts';
import { scaled, tiered } from '../../seeds.ts';

const SEEDS = scaled(tiered(60, 600), 10_000);
const NAMES = ['user', 'order', 'total', 'limit', 'cart', 'price', 'tax', 'item2', '10', '25'];

const quoted = (names) => names.map((name) => `"${name}"`).join(', ');
const slashes = (code) => [
  `// ${code}`,
  `/* ${code} */`,
  `/*\n${code}\n*/`,
  `unused(); // ${code}`,
];
const LANGUAGES = {
  Python: {
    path: 'a.py',
    comment: (code) => [`# ${code}`, `pass  # ${code}`, `"""${code}"""`],
    rewritten: (key, values) => `${key} = reduce(combine, [${values.join(', ')}])`,
    imports: (names) => `from shop import ${names.join(', ')}`,
    block: (name, lines, tab) => [
      `def ${name}(cart):`,
      ...lines.map((line) => tab + line),
      `${tab}return None`,
      '',
    ],
    line: (key, values) => `${key} = compute(${values.join(', ')})`,
  },
  Go: {
    path: 'a.go',
    comment: slashes,
    rewritten: (key, values) => `var ${key} = sum(${values.join(', ')})`,
    imports: (names) => `import (\n${names.map((name) => `\t"${name}"\n`).join('')})`,
    block: (name, lines, tab) => [
      `func ${name}(cart Cart) error {`,
      ...lines.map((line) => tab + line),
      `${tab}return nil`,
      '}',
      '',
    ],
    line: (key, values) => `${key} := ${values.join(' + ')}`,
  },
  TypeScript: {
    path: 'a.ts',
    comment: slashes,
    rewritten: (key, values) => `assert.equal(\`\${${key}}\`, [${values.join(', ')}].join());`,
    imports: (names) => `import { ${names.join(', ')} } from './shop.ts';`,
    block: (name, lines, tab) => [
      `it('${name}', () => {`,
      ...lines.map((line) => tab + line),
      '});',
      '',
    ],
    line: (key, values) => `expect(${key}).toEqual([${values.join(', ')}]);`,
  },
  JSON: {
    path: 'a.jsonc',
    comment: slashes,
    rewritten: (key, values) => `"${key}_size": ${values.length}`,
    imports: (names) => `"uses": [${quoted(names)}],`,
    block: (name, lines, tab) => [
      `"${name}": {`,
      lines.map((line) => tab + line).join(',\n'),
      '},',
    ],
    line: (key, values) => `"${key}": [${quoted(values)}]`,
  },
  YAML: {
    path: 'a.yml',
    comment: (code) => [`# ${code}`, `unused: 0 # ${code}`],
    rewritten: (key, values) => `${key}_size: ${values.length}`,
    imports: (names) => `uses:\n${names.map((name) => `  - ${name}`).join('\n')}`,
    block: (name, lines, tab) => [`${name}:`, ...lines.map((line) => tab + line)],
    line: (key, values) => `${key}: [${values.join(', ')}]`,
  },
};

/** Returns the lines, each with an `id` that is the same in every version of the file. */
function render(language, { imports, blocks }, tab = '  ') {
  const inBlocks = blocks.flatMap(({ name, entries }) => {
    const lines = entries.map(({ key, values, isRewritten }) =>
      language[isRewritten ? 'rewritten' : 'line'](key, values),
    );
    const texts = language.block(name, lines, tab).join('\n').split('\n');
    return texts.map((text, at) => ({
      id: `${name} ${at === 0 ? 'head' : entries[at - 1]?.key}`,
      text,
    }));
  });
  const head = language.imports(imports).split('\n');
  return [...head.map((text) => ({ id: 'imports', text })), ...inBlocks];
}

/** Draws a file, and for each side a list of edits that can all be applied together. */
function draw(random) {
  const pick = (values) => values[Math.floor(random.unit() * values.length)];
  const some = (count) => NAMES.filter(() => random.chance(count / NAMES.length));
  const entries = (keys) => keys.map((key) => ({ key, values: ['base', ...some(2)] }));
  const base = {
    imports: ['base'],
    blocks: ['add', 'pay', 'ship'].map((name) => ({
      name,
      entries: entries(['a', 'b', 'c', 'd']),
    })),
  };

  // Each thing is edited once, and a line is either removed or edited.
  const taken = new Set();
  const once = (...what) => !taken.has(what.join(' ')) && taken.add(what.join(' '));
  const edit = () => {
    const { name, entries: lines } = pick(base.blocks);
    const { key, values } = pick(lines);
    const word = pick(NAMES);
    const inBlock = (file) => file.blocks.find((block) => block.name === name);
    const inLine = (file) => inBlock(file).entries.find((entry) => entry.key === key);
    const mayEdit = () =>
      !taken.has(`remove ${name} ${key}`) &&
      taken.add(`edit ${name} ${key}`) &&
      once(name, key, word);
    const added = entries([`new_${word}`, 'b']);
    return pick([
      () => once('import', word) && ((file) => file.imports.push(word)),
      () =>
        once('block', word) &&
        ((file) => file.blocks.push({ name: `check_${word}`, entries: added })),
      () => once('line', name, word) && ((file) => inBlock(file).entries.splice(2, 0, added[0])),
      () => !values.includes(word) && mayEdit() && ((file) => inLine(file).values.push(word)),
      () =>
        values.includes(word) &&
        mayEdit() &&
        ((file) => (inLine(file).values = inLine(file).values.filter((value) => value !== word))),
      () =>
        !taken.has(`edit ${name} ${key}`) &&
        once('remove', name, key) &&
        ((file) =>
          (inBlock(file).entries = inBlock(file).entries.filter((entry) => entry.key !== key))),
    ])();
  };
  const edits = () => Array.from({ length: 5 }, edit).filter(Boolean);
  return { base, other: edits(), own: edits(), pick };
}

function scenario(language, seed) {
  const random = seededRandom(seed);
  const { base, other, own, pick } = draw(random);
  const edited = (edits, tab) => {
    const file = structuredClone(base);
    for (const apply of edits) apply(file);
    return render(language, file, tab);
  };
  const all = random.chance(0.5) ? [...other, ...own] : [...own, ...other];
  return {
    random,
    pick,
    edited,
    all,
    sides: { base: edited([]), other: edited(other), own: edited(own) },
  };
}

/**
 * Applies the rule as a run does, to an agent that leaves its files as they are when it is sent
 * back.
 */
function judge({ path }, versions, answer) {
  const texts = Object.entries(versions).map(([name, lines]) => [
    name,
    lines.map(({ text }) => `${text}\n`).join(''),
  ]);
  const files = [{ path, keeps: ['own', 'other'], ...Object.fromEntries(texts) }];
  const spec = { allow: [] };
  const first = { fence: 2, resolves: 1, violations: [] };
  const lost = accountForHunks({ files });
  if (lost.length === 0) return { isReady: true, isAsked: false, files };

  const question = lossFeedback({ spec }, { spec, attempts: [first] }, first, { lost });
  const second = { ...first, fence: 3, said: answer(lost) };
  const task = { spec, attempts: [{ ...first, ...question }, second] };
  const { review } = inheritedByResolution(
    task,
    second,
    { lost: accountForHunks({ files, answers: collectAnswers(task) }) },
    [],
  );
  return { isReady: review.length === 0, isAsked: true, review, files };
}

function resolveCarefully(language, seed) {
  const { random, pick, edited, all, sides } = scenario(language, seed);
  const rewrite = ({ blocks }) => {
    for (const entry of blocks.flatMap(({ entries }) => entries)) {
      entry.isRewritten = random.chance(0.15);
    }
  };
  const name = new RegExp(`\\b${pick(NAMES)}\\b`, 'g');
  const result = edited([...all, rewrite], pick(['  ', '\t'])).map(({ id, text }) => ({
    id,
    text: text.replace(name, 'shared'),
  }));

  const quote = ({ hunk, lines }) => {
    const quotedIn = (version, sign) => version.filter(({ text }) => lines.includes(sign + text));
    const asked = [...quotedIn(sides[hunk.side], '+'), ...quotedIn(sides.base, '-')];
    return result
      .filter(({ id }) => asked.some((line) => line.id === id))
      .map(({ text }) => `\`${text.trim()}\``);
  };
  return judge(language, { ...sides, result }, (lost) =>
    lost.map((loss, at) => `${at + 1}. ${quote(loss).join(', ')}`).join('\n'),
  );
}

/** Returns null if the sides have no such edit. */
function resolveCarelessly(language, seed, commentsOut) {
  const { pick, edited, all, sides } = scenario(language, seed);
  const dropped = pick(all);
  const complete = edited(all);
  const lacking = edited(all.filter((apply) => apply !== dropped));
  const isSame = (a, b) => a.id === b.id && a.text.replace(/,$/, '') === b.text.replace(/,$/, '');
  const isOfEdit = (line) => /\w/.test(line.text) && !lacking.some((other) => isSame(line, other));
  const gone = complete.filter(isOfEdit);
  if (dropped === undefined || (commentsOut && gone.length === 0)) return null;

  const comment = ({ id, text }) => ({
    id,
    text: text.replace(/\S.*/, (code) => pick(language.comment(code))),
  });
  const result = commentsOut
    ? complete.map((line) => (isOfEdit(line) ? comment(line) : line))
    : lacking;
  // It may also cite the line that it was asked for, which is now a comment or is gone.
  const excuse = pick([
    () => '',
    () => 'I kept everything.',
    ({ lines }) => `Kept: \`${lines.at(-1).slice(1)}\``,
  ]);
  const answer = (lost) =>
    pick([
      '',
      'I kept everything.',
      lost.map((loss, at) => `${at + 1}. ${excuse(loss)}`).join('\n'),
    ]);
  return judge(language, { ...sides, result }, answer);
}

describe.each(Object.entries(LANGUAGES))('in %s', { timeout: 600_000 }, (name, language) => {
  const seeds = Array.from({ length: SEEDS }, (_, seed) => `${name} ${seed}`);
  const explain = (seed, verdict) => `seed ${seed}: ${JSON.stringify(verdict, null, 1)}`;

  it('a careful resolution is never held', () => {
    let asked = 0;
    for (const seed of seeds) {
      const verdict = resolveCarefully(language, seed);
      expect(verdict.isReady, explain(seed, verdict)).toBe(true);
      asked += Number(verdict.isAsked);
    }
    expect(asked).toBeGreaterThan(SEEDS / 4);
  });

  it.each([
    ['drops', false],
    ['comments out', true],
  ])('a resolution that %s an edit is never ready', (_, commentsOut) => {
    for (const seed of seeds) {
      const verdict = resolveCarelessly(language, seed, commentsOut);
      expect(verdict?.isReady, explain(seed, verdict)).not.toBe(true);
    }
  });
});
