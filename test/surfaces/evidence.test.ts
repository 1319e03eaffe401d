// How each surface shows evidence, reproductions and candidates, from hand-built records.
import { Value } from 'typebox/value';
import { describe, expect, it } from 'vitest';
import { commitMessage } from '../../src/features/runs/delivery/core/commit-message.ts';
import { pullRequestText } from '../../src/features/runs/delivery/pull-request-text.ts';
import { buildVerdict } from '../../src/operations/coding/verdict.ts';
import {
  requestComment,
  statusComment,
  statusText,
} from '../../src/operations/watch/ticket-text.ts';
import { compareAgents } from '../../src/surfaces/cli/run/comparison.ts';
import { eventsBetween } from '../../src/surfaces/cli/run/events.ts';
import { frame, newsBetween } from '../../src/surfaces/cli/run/progress.ts';
import { openTasks, runReportLines } from '../../src/surfaces/cli/run/report.ts';
import { diffLines } from '../../src/surfaces/cli/run/review-diff.ts';
import { summarise } from '../../src/surfaces/shared/summary.ts';
import { diffPage } from '../../src/surfaces/shared/diff/diff-page.ts';
import { attemptMarks, diffMarks } from '../../src/surfaces/shared/diff-marks.ts';
import { RunEvent, RunSummary } from '../../src/surfaces/shared/schema.ts';
import { attempt, spec, T0, task, view } from './cli/fake.ts';

const style = { width: 120, unicode: false, paint: (_tone, text) => text };
const trials = (caught, survivors = []) => ({
  total: caught + survivors.length,
  caught,
  survived: survivors.length,
  unbuildable: 0,
  survivors,
});
const PASSES = {
  status: 'passes',
  author: 'tester',
  paths: ['a.test.js'],
  total: 4,
  tests: ['a'],
  failed: 0,
  failing: [],
  detail: '',
};
const FAILS = {
  ...PASSES,
  status: 'fails',
  failed: 1,
  failing: ['rounds <b>up'],
  detail: 'expected 3 but got <i>2',
};
const STRONG = {
  lines: { total: 31, ran: 31, notRun: [] },
  hunks: trials(3),
  mutants: trials(6),
  notMeasured: [],
  reproduction: PASSES,
};
const CONFIRMED = {
  ...STRONG,
  label: 'confirmed',
  candidates: {
    total: 3,
    ranked: [3, 5],
    differences: [{ test: 'pads', passes: [3], fails: [5] }],
    differencesOmitted: 0,
  },
};
const WEAK = {
  label: 'verified',
  lines: { total: 3, ran: 2, notRun: [{ path: 'billing.js', from: 3, to: 3 }] },
  hunks: trials(0, [
    { path: 'billing.js', from: 2, to: 4 },
    { path: 'billing.js', from: 6, to: 6 },
  ]),
  mutants: trials(1, [{ path: 'billing.js', line: 2, change: '< were <=' }]),
  notMeasured: [],
};
const DIFF = `diff --git a/billing.js b/billing.js
--- a/billing.js
+++ b/billing.js
@@ -1,5 +1,6 @@
 start();
-if (a < 1)
+if (a < 2)
+  rare();
+++count;
 middle();
--- gone;
 end();
diff --git a/other.js b/other.js
--- a/other.js
+++ b/other.js
@@ -1 +1,2 @@
 one();
+two();
`;

const assessed = (measured) => ({ review: [], verifiedBy: ['a'], crossTests: [], measured });
const reproduction = (over) =>
  attempt({ role: 'reproduction', agent: 'tester', outcome: 'reproduced', change: null, ...over });
const candidate = (fence, over) => attempt({ fence, isCandidate: true, ...over });
const run = (tasks, over) =>
  view(tasks, { spec: spec({ evidence: { candidates: 3, require: 'confirmed' } }), ...over });
const versions = { skein: '0.1.0', node: '24.21.0', platform: 'linux-x64' };
const summaryOf = (tasks) =>
  summarise(run(tasks), {
    versions,
    now: 0,
    failOnOpen: false,
    agentsFound: [],
    notes: [],
    interrupted: false,
  });
const chosen = task('parse', 'Fix parse()', {
  evidence: CONFIRMED,
  attempts: [
    reproduction({
      fence: 1,
      outcome: 'refused',
      violations: [{ rule: 'no-reproduction', detail: 'its tests pass already' }],
    }),
    reproduction({ fence: 2 }),
    candidate(4, {
      outcome: 'refused',
      violations: [{ rule: 'test-failed', detail: 'npm test: trims' }],
    }),
    candidate(5, {
      outcome: 'outscored',
      assessment: assessed({ ...STRONG, reproduction: FAILS }),
    }),
    candidate(3, { assessment: assessed(STRONG) }),
  ],
});
const disputed = task('round', 'Round up', {
  state: 'held',
  evidence: { ...WEAK, reproduction: FAILS },
  needsReview: [{ kind: 'reproduction', detail: 'still failing' }],
  attempts: [
    reproduction(),
    attempt({ fence: 2, outcome: 'held', said: 'The test contradicts the task.' }),
  ],
});

describe('a confirmed change, chosen from three candidates', () => {
  it('has its evidence in the JSON summary, where it is marked as both verified and confirmed', () => {
    const summary = summaryOf([chosen, disputed, task('old', 'Old')]);
    expect([...Value.Errors(RunSummary, summary)]).toEqual([]);
    const [parse, round, old] = summary.tasks;
    expect(parse).toMatchObject({
      verified: true,
      confirmed: true,
      completion: 'confirmed (best of 3)',
      evidence: CONFIRMED,
    });
    expect(
      parse.attempts.map((one) => [one.fence, one.role, one.candidate, one.evidence?.label]),
    ).toEqual([
      [1, 'reproduction', undefined, undefined],
      [2, 'reproduction', undefined, undefined],
      [4, undefined, true, undefined],
      [5, undefined, true, 'verified'],
      [3, undefined, true, 'confirmed'],
    ]);
    expect(round.evidence.reproduction).toEqual(FAILS);
    expect(old.verified).toBe(true);
    expect(old.confirmed).toBe(false);
    expect(old.evidence).toBeUndefined();
  });

  it('keeps the label that 0.4.0 derived for an attempt', () => {
    const weak = assessed({ ...WEAK, reproduction: PASSES });
    const attempts = [
      candidate(1, { assessment: weak }),
      candidate(2, { assessment: { ...weak, label: 'confirmed' } }),
    ];
    const [{ attempts: documents }] = summaryOf([{ ...chosen, attempts }]).tasks;
    expect(documents.map(({ evidence }) => evidence.label)).toEqual(['verified', 'confirmed']);
  });

  it('is summarised with its evidence, and only the candidate that broke a check counts as rejected', () => {
    const text = runReportLines(summaryOf([chosen, task('old', 'Old')]), style).join('\n');
    expect(text).toContain(`
      confirmed (best of 3); 1 of 1 requirement tested
      reproduction: 4 tests failed before and pass now
      31 of 31 changed lines ran; 3 of 3 reverted hunks and 6 of 6 mutants were caught
      attempts 3 and 5 differ on: pads (passed by attempt 3)
`);
    expect(text).toContain(
      "verified by npm test: parses; the change's own author may have written the test\n      test strength not measured\n",
    );
    expect(text).toMatch(
      /rejected {2}1 attempt\n.*parse {2}attempt 4 \(candidate 2\) by claude \(another attempt passed\)/,
    );
    expect(text).not.toContain('its tests pass already');
  });

  it('lists attempts by number', () => {
    const lines = openTasks(summaryOf([{ ...chosen, state: 'open' }]), style).filter((line) =>
      line.startsWith('  attempt'),
    );
    expect(lines.map((line) => line.trim())).toEqual([
      'attempt 1 (reproduction) by tester: not usable',
      'attempt 2 (reproduction) by tester: wrote the reproduction',
      'attempt 3 (candidate 1) by claude: accepted',
      'attempt 4 (candidate 2) by claude: rejected',
      'attempt 5 (candidate 3) by claude: outscored',
    ]);
  });

  it("counts the attempts that wrote reproduction tests in their agent's cost, but not in its attempt total", () => {
    const { sides, totals } = compareAgents(summaryOf([chosen]));
    expect(sides.map(({ agent }) => agent)).toEqual(['claude', 'tester']);
    expect(totals).toMatchObject([
      { attempts: 3, refused: 1, verified: 1, confirmed: 1 },
      { attempts: 0, refused: 0, saidDone: 0, cost: 840_000 },
    ]);
  });

  it("has its label in the commit, the pull request, the coding agent's verdict and the ticket", () => {
    const facts = { run: spec(), task: chosen.spec, attempt: attempt() };
    expect(commitMessage(facts, { ...chosen, later: 0, accepted: [] })).toContain(
      '\nSkein-Completion: confirmed (best of 3)\n',
    );
    const { body } = pullRequestText(run([chosen]));
    expect(body).toContain(
      '## Evidence\n\n**Confirmed** (best of 3). 4 independently written tests in a.test.js fail without the change and pass with it.\n',
    );
    expect(body).not.toMatch(/its tests pass already|attempt|hunk|mutant/);
    const verdict = { ...buildVerdict(run([chosen])), costUsd: 1 };
    expect(verdict).toMatchObject({
      confirmed: true,
      completion: 'confirmed (best of 3)',
      evidence: CONFIRMED,
    });
    expect(
      statusComment({ summary: 'in review', detail: '', next: '' }, { pull: null, verdict }),
    ).toContain('Evidence: confirmed');
  });
});

describe('a change that fails its reproduction', () => {
  it("has the failure in the ticket's comment, and is not confirmed", () => {
    const verdict = buildVerdict(run([disputed]));
    expect(verdict).toMatchObject({ state: 'held', confirmed: false, completion: '' });
    expect(requestComment(statusText({ state: 'held' }, { verdict, pull: null }, 'b'))).toMatch(
      /- reproduction: 1 test fails with the change: rounds &lt;b>up.*```text\nexpected 3 but got <i>2\n```\n\n`skein review 12`/s,
    );
  });
});

describe('the test-evidence marks on the lines of a diff', () => {
  it('are in the margin of a terminal, which leaves the patch whole', () => {
    const lines = diffLines(DIFF, style, diffMarks(WEAK));
    expect(lines.filter((line) => /^\S|^ {2}\^/.test(line))).toEqual([
      '~ +if (a < 2)',
      '  ^ no test would notice if < were <=',
      '! +  rare();',
      '? +++count;',
      '? --- gone;',
      '! no test runs this line',
      '~ no test notices a fault in this line',
      '? no test notices if this change is reverted',
    ]);
    const patch = lines.slice(0, lines.indexOf('')).filter((line) => !line.startsWith('  ^'));
    expect(`${patch.map((line) => line.slice(2)).join('\n')}\n`).toBe(DIFF);
    expect(`${diffLines(DIFF, style).join('\n')}\n`).toBe(DIFF);
  });

  it("are on the rows of the console's diff", () => {
    const { hunks } = diffPage(
      DIFF.slice(0, DIFF.lastIndexOf('diff --git')),
      undefined,
      diffMarks(WEAK),
    );
    expect(hunks[0].rows.map(({ mark }) => mark?.symbol ?? ' ').join('')).toBe(' ~!? ? ');
  });

  it('cover a deleted file', () => {
    const diff =
      'diff --git a/a b/a\ndeleted file mode 100644\n--- a/a\n+++ /dev/null\n@@ -1 +0,0 @@\n-x\n';
    expect(diffLines(diff, style, [{ path: 'a', from: 1, to: 1, kind: 'hunk' }])).toContain('? -x');
  });

  it('are left out of a file whose lines another task may have moved', () => {
    const files = [{ path: 'billing.js', status: 'modified', added: 1, removed: 0, binary: false }];
    const marksWith = (endedAt) =>
      attemptMarks(
        [task('first', 'First', { attempts: [attempt({ files, endedAt })] }), disputed],
        disputed,
        disputed.attempts[1],
      );
    expect(marksWith(T0 + 30_000)).toEqual({ marks: [], unmarked: ['billing.js'] });
    expect(marksWith(T0)).toEqual({ marks: diffMarks(WEAK), unmarked: [] });
  });
});

describe('live progress', () => {
  const running = { outcome: 'running', endedAt: null };
  const at = (over) =>
    run([task('parse', 'Fix parse()', over)], { phase: 'working', endedAt: null });
  const writing = at({ state: 'working', attempts: [reproduction(running)] });
  const before = [reproduction(), candidate(2, { outcome: 'refused' })];
  const vetting = at({
    state: 'vetting',
    failures: 1,
    attempts: [...before, candidate(3, running)],
  });
  const assessing = at({ ...vetting.tasks[0], isAssessing: true });
  const waiting = at({
    state: 'ready',
    attempts: [...before, candidate(3, { outcome: 'candidate' })],
  });
  const assessment = assessed({ ...STRONG, reproduction: FAILS });
  const sentBack = at({
    state: 'ready',
    attempts: [...before, candidate(3, { outcome: 'sent-back', assessment })],
  });
  const reason = 'either the change or the reproduction is wrong; still failing: rounds <b>up';

  it('says what each attempt is for, and why one was sent back', () => {
    expect(frame(writing, T0, style)[1]).toMatch(/writing a reproduction +tester/);
    expect(frame(assessing, T0, style)[1]).toMatch(/gathering evidence +claude +candidate 2 of 3/);
    expect(newsBetween(writing, vetting, style).map((line) => line.slice(2))).toEqual([
      'parse: tester wrote a reproduction',
      'parse candidate 1 of 3 rejected',
    ]);
    expect(newsBetween(waiting, sentBack, style).map((line) => line.slice(2))).toEqual([
      `parse was sent back: ${reason}`,
    ]);
  });

  it("emits JSON events that give each attempt's role and the reason why one was sent back to its agent", () => {
    const views = [writing, vetting, assessing, waiting, sentBack, run([chosen])];
    const events = views.flatMap((after, i) => eventsBetween(views[i - 1] ?? null, after));
    const header = {
      schema: 'skein.run-event.v1',
      seq: 0,
      at: new Date(T0).toISOString(),
      run: '12',
    };
    expect(events.filter((event) => !Value.Check(RunEvent, { ...header, ...event }))).toEqual([]);
    expect(events.flatMap(({ step }) => step ?? [])).toEqual([
      'writing a reproduction',
      'gathering evidence',
    ]);
    expect(events.filter(({ type }) => type === 'attempt-started').slice(0, 2)).toMatchObject([
      { role: 'reproduction' },
      { candidate: true },
    ]);
    expect(events.filter(({ type }) => type === 'sent-back')).toEqual([
      { type: 'sent-back', task: 'parse', fence: 3, reason },
    ]);
    expect(events.find(({ type }) => type === 'landed').completion).toBe('confirmed (best of 3)');
  });
});
