/**
 * Two changes make random edits to a file. A careful resolver applies all of them, in the other order and with another layout. A
 * careless one leaves out one edit of either side, whether it conflicts or not. Few names are used, so that most words recur.
 */
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { findLostWork } from '../../../src/features/run/delivery/conflicts/lost-work.ts';
import { scaled, tiered } from '../../seeds.ts';

const SEEDS = scaled(tiered(60, 600), 10_000);
const NAMES = ['user', 'order', 'total', 'limit', 'cart', 'price', 'tax', 'item2', '10', '25'];

const quoted = (names) => names.map((name) => `"${name}"`).join(', ');
const LANGUAGES = {
  Python: {
    imports: (names) => `from shop import ${names.join(', ')}`,
    block: (name, lines, tab) => [`def ${name}(cart):`, ...lines.map((line) => tab + line), `${tab}return None`, ''],
    line: (key, values) => `${key} = compute(${values.join(', ')})`,
  },
  Go: {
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
    imports: (names) => `import { ${names.join(', ')} } from './shop.ts';`,
    block: (name, lines, tab) => [`it('${name}', () => {`, ...lines.map((line) => tab + line), '});', ''],
    line: (key, values) => `expect(${key}).toEqual([${values.join(', ')}]);`,
  },
  JSON: {
    imports: (names) => `"uses": [${quoted(names)}],`,
    block: (name, lines, tab) => [`"${name}": {`, lines.map((line) => tab + line).join(',\n'), '},'],
    line: (key, values) => `"${key}": [${quoted(values)}]`,
  },
  YAML: {
    imports: (names) => `uses:\n${names.map((name) => `  - ${name}`).join('\n')}`,
    block: (name, lines, tab) => [`${name}:`, ...lines.map((line) => tab + line)],
    line: (key, values) => `${key}: [${values.join(', ')}]`,
  },
};

function render(language, { imports, blocks }, tab = '  ') {
  const lines = blocks.flatMap(({ name, entries }) =>
    language.block(
      name,
      entries.map(({ key, values }) => language.line(key, values)),
      tab,
    ),
  );
  return `${[language.imports(imports), '', ...lines].join('\n')}\n`;
}

/** Draws a file, and for each side a list of edits that can all be applied together. */
function draw(random) {
  const pick = (values) => values[Math.floor(random.unit() * values.length)];
  const some = (count) => NAMES.filter(() => random.chance(count / NAMES.length));
  const entries = (keys) => keys.map((key) => ({ key, values: ['base', ...some(2)] }));
  const base = {
    imports: ['base'],
    blocks: ['add', 'pay', 'ship'].map((name) => ({ name, entries: entries(['a', 'b', 'c', 'd']) })),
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
    const mayEdit = () => !taken.has(`remove ${name} ${key}`) && taken.add(`edit ${name} ${key}`) && once(name, key, word);
    const added = entries([`new_${word}`, 'b']);
    return pick([
      () => once('import', word) && ((file) => file.imports.push(word)),
      () => once('block', word) && ((file) => file.blocks.push({ name: `check_${word}`, entries: added })),
      () => once('line', name, word) && ((file) => inBlock(file).entries.splice(2, 0, added[0])),
      () => !values.includes(word) && mayEdit() && ((file) => inLine(file).values.push(word)),
      () =>
        values.includes(word) &&
        mayEdit() &&
        ((file) => (inLine(file).values = inLine(file).values.filter((value) => value !== word))),
      () =>
        !taken.has(`edit ${name} ${key}`) &&
        once('remove', name, key) &&
        ((file) => (inBlock(file).entries = inBlock(file).entries.filter((entry) => entry.key !== key))),
    ])();
  };
  const edits = () => Array.from({ length: 5 }, edit).filter(Boolean);
  return { base, other: edits(), own: edits(), pick };
}

function resolve(language, seed, isCareless) {
  const random = seededRandom(seed);
  const { base, other, own, pick } = draw(random);
  const edited = (edits, tab) => {
    const file = structuredClone(base);
    for (const apply of edits) apply(file);
    return render(language, file, tab);
  };
  const all = random.chance(0.5) ? [...other, ...own] : [...own, ...other];
  const dropped = isCareless ? pick(all) : undefined;
  const result = edited(
    all.filter((apply) => apply !== dropped),
    pick(['  ', '\t']),
  );
  const file = { path: 'file', base: edited([]), other: edited(other), own: edited(own), result };
  return { file, isComplete: dropped === undefined, losses: findLostWork([{ ...file, keeps: ['own', 'other'] }]) };
}

describe.each(Object.entries(LANGUAGES))('in %s', { timeout: 600_000 }, (name, language) => {
  it.each([
    ['a careful resolution loses nothing', false],
    ['a resolution that drops an edit is noticed', true],
  ])('%s', (_, isCareless) => {
    for (let seed = 0; seed < SEEDS; seed += 1) {
      const { file, isComplete, losses } = resolve(language, `${name} ${seed}`, isCareless);
      expect(losses.length === 0, `seed ${seed}: ${JSON.stringify({ losses, ...file }, null, 1)}`).toBe(isComplete);
    }
  });
});
