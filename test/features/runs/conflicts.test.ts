/**
 * Tasks of one run that change the same lines, with real git and checks. The base has a failing
 * test.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { conflictNotes } from '../../../src/surfaces/shared/change-notes.ts';
import { entry, outcomes, overlapping, tested, TIMEOUT, untested } from './overlapping-tasks.ts';

describe('conflicting insertions by two tasks at the same place', TIMEOUT, () => {
  it('are combined with no agent if tests verify each side', async () => {
    const { together, resolutions, show, typed } = overlapping('combined');
    const { b, c } = await together(
      Object.fromEntries(['a', 'b', 'c'].map((id) => [id, `${tested(id)}; ${entry(id)}`])),
    );
    expect(resolutions()).toBe(0);
    expect(b).toMatchObject({ state: 'landed', combined: ['lib.js', 'test/all.js', 'CHANGES.md'] });
    expect(c.verifiedBy).toEqual(['node run-tests.cjs: c']);
    expect(show('skein/1:CHANGES.md').split('\n').toSorted()).toEqual([
      '# Changes',
      '- a',
      '- b',
      '- c',
    ]);
    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
  });

  it.each([
    ['the first', untested('a'), tested('b')],
    ['the second', tested('a'), untested('b')],
  ])('are resolved by the agent if %s task has no test', async (which, a, b) => {
    const { together, prompt } = overlapping(`untested ${which}`.replaceAll(' ', '-'));
    const tasks = await together({ a, b }, '--max-attempts', '1');
    expect(tasks.b.attempts).toMatchObject([
      { outcome: 'conflict', conflict: { files: ['lib.js'], with: ['a'] } },
      { outcome: 'landed', resolves: 1 },
    ]);
    expect(prompt()).toContain('- "Task a');
  });

  it.each([
    ['a new field', (id) => `exports.${id} = { on: true };`, (id) => `lib.${id}.on`, 0],
    [
      'only that a new function exists',
      (id) => `exports.${id} = function ${id}() { return exports.names.concat('${id}'); };`,
      (id) => `lib.${id}() || true`,
      1,
    ],
  ])(
    'are combined without an agent only if the tests verify behaviour (they test %s)',
    async (_, code, test, wanted) => {
      const { together, resolutions } = overlapping(`new-name-${wanted}`);
      const body = (id) =>
        `const expected = true; try { return Boolean(${test(id)}) === expected; } catch { return false; }`;
      const feature = (id) =>
        `echo "${code(id)}" >> lib.js; echo "tests.${id} = () => { ${body(id)} };" >> test/all.js`;
      await together({ a: feature('apples'), b: feature('pears') });
      expect(resolutions()).toBe(wanted);
    },
  );

  it.each([
    ['run', 'true', false],
    ['never run', 'false', true],
  ])(
    "go to the agent only if coverage speaks against them (the first task's lines are %s)",
    async (_, condition, wanted) => {
      const { together, prompt } = overlapping(`coverage-${condition}`);
      const a = `${tested('a')}; printf 'if (${condition}) {\\n  exports.names.sort();\\n}\\n' >> lib.js`;
      const { b } = await together({ a, b: tested('b') }, '--evidence', 'quick');
      expect(outcomes(b)).toEqual(wanted ? ['conflict', 'landed'] : ['landed']);
      expect(prompt().includes('no test runs lib.js:4')).toBe(wanted);
    },
  );

  it("do not land while one task's test shadows the other's", async () => {
    const { together, prompt } = overlapping('shadowed');
    const { b } = await together({ a: tested('a', 'works'), b: tested('b', 'works') });
    expect(prompt()).toContain('shadowed by one of the same name');
    expect(outcomes(b)).toEqual(['conflict', 'held']);
  });

  it('in prose go to the agent if the checks reject their combination', async () => {
    const { together, script, show } = overlapping('unsorted', { 'CHANGES.md': '- a\n' });
    script('merge', `grep -q '^<<<<<<<' CHANGES.md && grep '^-' CHANGES.md | sort -o CHANGES.md`);
    await together(
      { z: entry('z'), b: entry('b') },
      '--check',
      `grep '^-' *.md | sort -c`,
      '--max-attempts',
      '1',
    );
    expect(show('skein/1:CHANGES.md')).toBe('- a\n- b\n- z');
  });
});

describe("an agent's conflict resolution", TIMEOUT, () => {
  it('is needed once for each of four tasks that edit one line, and keeps their labels', async () => {
    const { together, resolutions, show, typed } = overlapping('one-line');
    const ids = ['a', 'b', 'c', 'd'];
    const tasks = await together(
      Object.fromEntries(ids.map((id) => [id, `echo ${id} > setting; ${tested(id)}`])),
      '--max-attempts',
      '1',
    );
    expect(resolutions()).toBe(3);
    expect(show('skein/1:setting').split('\n').toSorted()).toEqual(ids);
    for (const id of ids) expect(tasks[id].verifiedBy).toEqual([`node run-tests.cjs: ${id}`]);
    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
    expect(await typed('replay', '1')).toMatchObject({ code: 0 });
  });

  it("that removes the other task's test is a failed attempt, whatever is allowed", async () => {
    const { together, script } = overlapping('lost-test');
    script(
      'merge',
      `for f in setting lib.js test/all.js; do grep -v '^[<=>|]\\{7\\}\\|^tests.a ' $f > t; mv t $f; done`,
    );
    const flags = ['--allow', 'removed-test', '--allow', 'incomplete', '--max-attempts', '2'];
    const { b } = await together(
      { a: `echo a > setting; ${tested('a')}`, b: `echo b > setting; ${tested('b')}` },
      ...flags,
    );
    expect(outcomes(b)).toEqual(['conflict', 'refused', 'refused']);
    expect(b.detail).toContain('this test of the other change no longer passes');
  });

  it.each([
    ['rewritten', `sed "s/'b'/'B'/" test/all.js > t; mv t test/all.js`],
    ['amended', `echo "lib.names.push('b');" >> test/all.js`],
  ])('is held if its own test passes only because it was %s', async (how, edit) => {
    const { together, script } = overlapping(`${how}-test`);
    const resolve = `for f in setting lib.js test/all.js; do grep -v '^[<=>|]\\{7\\}' $f > t; mv t $f; done`;
    script('merge', `${resolve}; sed "s/'b'/'B'/" lib.js > t; mv t lib.js; ${edit}`);
    const scripts = {
      a: `echo a > setting; ${tested('a')}`,
      b: `echo b > setting; ${tested('b')}`,
    };
    const { b } = await together(scripts, '--allow', 'incomplete');
    expect(b).toMatchObject({
      state: 'held',
      detail: 'edited-test: b: it fails as it was written before the conflict',
    });
  });

  it('that drops the other side is sent back once at no cost, and then held with the hunk and the reason', async () => {
    const { together, script, prompt, typed } = overlapping('dropped-side');
    script('merge', 'echo b > setting; echo 1. dropped: only one can apply.');
    const { b } = await together(
      { a: 'echo a > setting', b: 'echo b > setting' },
      '--max-attempts',
      '1',
    );
    expect(outcomes(b)).toEqual(['conflict', 'sent-back', 'held']);
    expect(prompt()).toContain(
      '1. setting: the resolution undoes an edit of the other change:\n+a',
    );
    expect(prompt()).not.toContain('Resolve the conflicts');
    expect(b.needsReview.map(({ detail }) => detail)).toEqual([
      'setting: the resolution undoes an edit of the other change | + a',
      'its agent says: 1. dropped: only one can apply.',
    ]);
    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
  });

  it('that accounts for each hunk is ready, and the summary and the reviewer get the list', async () => {
    const { together, script, typed, outside } = overlapping('accounted');
    script('merge', "echo both > setting; echo '**1.** `both`'; echo '2) dropped: it is covered'");
    script('reviewer', `printf %s "$SKEIN_PROMPT" > ${outside}/review; echo 'VERDICT: PASS'`);
    const { b } = await together(
      { a: 'echo a > setting', b: 'echo b > setting' },
      '--reviewer',
      `sh ${outside}/reviewer.sh`,
    );
    expect(outcomes(b)).toEqual(['conflict', 'sent-back', 'landed']);

    const notes = [
      "setting: the other change's `a` is replaced by `both`",
      "setting: this task's `b` is dropped: it is covered",
    ];
    expect(conflictNotes((await typed('runs', 'show', '1')).tasks[1])).toEqual(
      expect.arrayContaining(notes),
    );
    for (const note of notes) expect(readFileSync(`${outside}/review`, 'utf8')).toContain(note);
    expect(await typed('replay', '1')).toMatchObject({ code: 0 });
  });

  it.each([
    ['answers', 'echo 2. dropped: only one can apply', 'landed'],
    ['says nothing', 'true', 'held'],
  ])(
    'that displaces a hunk by restoring another is asked about that one too (it %s)',
    async (_, answer, outcome) => {
      const { together, script, prompt } = overlapping(`displaced-${outcome}`);
      script(
        'merge',
        `if grep -q '^<' setting; then echo b > setting; elif grep -qx b setting; then echo a > setting; else ${answer}; fi`,
      );
      const { b } = await together(
        { a: 'echo a > setting', b: 'echo b > setting; echo b > own' },
        '--max-attempts',
        '1',
      );
      expect(outcomes(b)).toEqual(['conflict', 'sent-back', 'sent-back', outcome]);
      expect(prompt()).toContain('2. setting: the resolution undoes an edit of this task:\n+b');
    },
  );

  it('that undoes a cleanly merged line is ready once it restores it, whatever tests both sides have', async () => {
    const { together, script, show } = overlapping('merged-line', { other: 'old\n' });
    const resolve = `for f in setting lib.js test/all.js; do grep -v '^[<=>|]\\{7\\}\\|^none' $f > t; mv t $f; done`;
    script(
      'merge',
      `if grep -q '^<' setting; then echo old; else echo new; fi > other; ${resolve}`,
    );
    const { b } = await together({
      a: `echo a > setting; echo new > other; ${tested('a')}`,
      b: `echo b > setting; ${tested('b')}`,
    });
    expect(outcomes(b)).toEqual(['conflict', 'sent-back', 'landed']);
    expect(show('skein/1:other')).toBe('new');
  });

  it("keeps the change's description, and adds its own explanation", async () => {
    const { together, script, typed } = overlapping('explained');
    script('merge', 'echo a b > setting; echo Listed both.');
    await together({ a: 'echo a > setting', b: 'echo b > setting; echo Chose b.' });
    const { tasks } = await typed('runs', 'show', '1');
    expect(tasks[1].attempts.at(-1)).toMatchObject({
      outcome: 'landed',
      said: 'Chose b.',
      explanation: 'Listed both.',
    });
  });

  it.each([
    ['exactly', ''],
    ['in other words', ' $$'],
  ])(
    'is discarded if a script overwrites the markers and repeats its other edits %s',
    async (_, suffix) => {
      const { together, script, show } = overlapping(`generator-${suffix.length}`);
      const generate = (id) =>
        `touch ${id}.part; ls *.part > setting; echo "- ${id}${suffix}" >> CHANGES.md`;
      script('merge', generate('b'));
      await together({ a: generate('a'), b: generate('b') }, '--max-attempts', '1');
      expect(show('skein/1:CHANGES.md').replaceAll(/ \d+/g, '')).toBe('# Changes\n- a\n- b');
    },
  );

  it('is replaced by a fresh attempt if the agent is a codemod, without duplicating edits', async () => {
    const { together, script, show } = overlapping('codemod');
    const codemod = `${untested('b')}; ${entry('b')}`;
    script('merge', codemod);
    const { b } = await together({ a: untested('a'), b: codemod }, '--max-attempts', '1');
    expect(outcomes(b)).toEqual(['conflict', 'conflict', 'landed']);
    expect(show('skein/1:CHANGES.md')).toBe('# Changes\n- b');
  });
});

describe('a change that fails on a newer tip', TIMEOUT, () => {
  const UNIQUE = ['--check', `test -z "$(ls 0* | cut -c1-2 | uniq -d)"`, '--max-attempts', '1'];
  const migration = (id) => `rm -f 0*_${id}; echo ${id} > 0$(ls 0* | wc -l | tr -d ' ')_${id}`;

  it('takes its turn like a conflict if it passes on its own base, and is told of the other change', async () => {
    const { together, script, prompt } = overlapping('numbers', { '00_base': '' });
    script('merge', `id=$(git status --short | sed -n 's/.*0._//p'); ${migration('$id')}`);
    const { b, c } = await together(
      { a: migration('a'), b: migration('b'), c: migration('c') },
      ...UNIQUE,
    );
    for (const task of [b, c]) expect(outcomes(task)).toEqual(['conflict', 'landed']);
    expect(b.attempts[0].conflict).toMatchObject({ files: [], with: ['a'] });
    expect(prompt()).toContain('- "Task a');
  });

  it('costs an attempt if it still fails after its turn', async () => {
    const { together, script } = overlapping('numbers-kept', { '00_base': '' });
    script('merge', 'true');
    const { b } = await together({ a: migration('a'), b: migration('b') }, ...UNIQUE);
    expect(outcomes(b)).toEqual(['conflict', 'refused']);
  });

  it('is an ordinary failure if it fails on its own base too, although a changelog was combined', async () => {
    const { together } = overlapping('own-failure');
    const { b } = await together(
      { a: entry('a'), b: `${entry('b')}; echo 'tests.b = () => false;' >> test/all.js` },
      '--max-attempts',
      '1',
    );
    expect(outcomes(b)).toEqual(['refused']);
  });
});

describe('a held change that conflicts with later work', TIMEOUT, () => {
  async function heldBehind(name, change, held = 'echo x > .travis.yml') {
    const site = overlapping(name);
    await site.together({
      h: `${change('h')}; ${held}`,
      a: change('a'),
      'later, needs: h': entry('later'),
    });
    site.calls();
    return site;
  }

  it('keeps its approval if the resolution has the approved lines, and starts no other task', async () => {
    const { typed, calls } = await heldBehind('approved-lines', untested);
    expect(await typed('approve', '1', 'h')).toMatchObject({
      code: 0,
      tasks: [{ state: 'landed' }],
    });
    expect(calls()).toEqual(['merge']);
    expect(await typed('resume')).toMatchObject({ code: 0, landed: 3 });
  });

  it('keeps the approval of a file and of a moved line while the resolution changes others', async () => {
    const held = `echo x > .travis.yml; echo '/* eslint-disable */' >> lib.js`;
    const { typed, script, tasks } = await heldBehind(
      'approved-reasons',
      (id) => `echo ${id} > setting; ${untested(id)}`,
      held,
    );
    expect((await tasks()).h.needsReview).toHaveLength(2);
    script('merge', `echo a and h > setting; grep -v '^[<=>|]\\{7\\}' lib.js > t; mv t lib.js`);
    expect(await typed('approve', '1', 'h')).toMatchObject({
      code: 0,
      tasks: [{ state: 'landed' }],
    });
  });

  it('is held again, with the difference, if the resolution changes the approved lines', async () => {
    const { typed, script, tasks } = await heldBehind(
      'unapproved-lines',
      (id) => `echo ${id} > setting`,
    );
    script(
      'merge',
      'echo a and h > setting; echo y > .travis.yml; echo x >> .travis.yml; echo z >> .travis.yml',
    );
    expect(await typed('approve', '1', 'h')).toMatchObject({ code: 1, tasks: [{ state: 'held' }] });
    expect((await tasks()).h.detail).toContain('.travis.yml: +y');
    expect(await typed('approve', '1', 'h')).toMatchObject({ code: 0 });
  });

  it('waits for a resume if it is approved with --no-resolve', async () => {
    const { typed, calls } = await heldBehind('approved-only', untested);
    expect(await typed('approve', '1', 'h', '--no-resolve')).toMatchObject({
      code: 1,
      next: ['skein resume 1'],
    });
    expect(calls()).toEqual([]);
  });

  it('keeps its edits, beside the later work, when its agent continues after a reply', async () => {
    const { reply, tasks, show } = await heldBehind('replied', untested);
    await reply('h', 'true');
    expect(show(`${(await tasks()).h.attempts.at(-1).change}:lib.js`)).toMatch(/'a'.*\n.*'h'/);
  });
});
