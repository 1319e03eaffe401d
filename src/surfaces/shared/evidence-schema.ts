/** The JSON schema of a change's evidence, which mirrors the record `work.Evidence`. */
import type { Static, TSchema } from 'typebox';
import type { work } from '../../features/runs/contracts/index.ts';
import { described } from '../../core/protocol/schemas/described.ts';
import { Type } from '../../core/protocol/schemas/schema.ts';

const closed = { additionalProperties: false } as const;
const Text = Type.String();
const Count = Type.Integer({ minimum: 0 });
const LineRange = Type.Object({ path: Text, from: Count, to: Count }, closed);

const RequirementResult = Type.Object(
  {
    text: Text,
    status: described(
      '`shown`: a test of it fails without the change, and all pass with it. `left`: the reviewer must judge it, as `why` says.',
      Type.Enum(['shown', 'failing', 'left']),
    ),
    tests: described('The number of its tests that pass, or that fail if it is `failing`.', Count),
    why: Type.Optional(Text),
    hasUnrunTest: described(
      'Set if a test that is listed for it did not run.',
      Type.Optional(Type.Literal(true)),
    ),
  },
  closed,
);

const Objections = Type.Array(
  Type.Object(
    {
      test: Text,
      isRegression: described('Whether the test passes without the change.', Type.Boolean()),
    },
    closed,
  ),
);

const ReviewerEvidence = Type.Object(
  {
    author: Text,
    failed: described(
      'The number of its tests that fail with the change. `objections` has the first 10.',
      Count,
    ),
    objections: Objections,
    source: described('The files with the failing tests.', Type.Optional(Text)),
    output: described('The end of their output.', Type.Optional(Text)),
    reason: described("The reason in the reviewer's verdict.", Type.Optional(Text)),
    response: described(
      "The answer of the change's agent to an objection that stands.",
      Type.Optional(Text),
    ),
    repaired: described(
      'The objections to an earlier version, if this one passes all tests.',
      Objections,
    ),
    committed: described("The reviewer's files in the change's commit.", Type.Array(Text)),
    leftOut: described('Why the tests are not usable, or not committed.', Type.Optional(Text)),
  },
  closed,
);

const trials = <T extends TSchema>(survivor: T) =>
  Type.Object(
    {
      total: described('The number of faults, including those that were not tried.', Count),
      caught: described('A test failed or hung.', Count),
      survived: described('No test noticed.', Count),
      unbuildable: described('The code or its tests no longer compiled or loaded.', Count),
      survivors: described('At most 20 of those that survived.', Type.Array(survivor)),
    },
    closed,
  );

export const EvidenceJson = Type.Object(
  {
    label: described(
      '`confirmed`: an independent reproduction passes and shows a requirement, and screening found no reason for a hold. `verified`: a test fails without the change and passes with it. `unverified`, shown as "unproven": neither.',
      Type.Enum(['confirmed', 'verified', 'unverified']),
    ),
    isCumulative: described(
      "For a follow-up: the lines, hunks and mutants include the task's earlier work.",
      Type.Optional(Type.Literal(true)),
    ),
    wasHeld: described(
      "For a follow-up: screening kept the task's earlier work from being confirmed.",
      Type.Optional(Type.Literal(true)),
    ),
    migrations: described(
      'The first 10 migrations of the change. `check` passed and applies them, on an empty private `database` if that is set.',
      Type.Optional(
        Type.Object({
          paths: Type.Array(Text),
          total: Count,
          check: Type.Optional(Text),
          database: Type.Optional(Text),
        }),
      ),
    ),
    jobsNotRun: described(
      "One line for each of CI's jobs that does not run whole, with what is left out and why.",
      Type.Optional(Type.Array(Text)),
    ),
    verifiedByAuthor: described(
      'For a verified change: true if it brings the tests that verify it. Absent if that was not recorded.',
      Type.Optional(Type.Boolean()),
    ),
    reproduction: described(
      'The result of tests whose author never saw the change. Absent if none were asked for.',
      Type.Optional(
        Type.Object(
          {
            status: Type.Enum(['passes', 'fails', 'missing']),
            author: described('The agent that wrote the tests, or `user`.', Text),
            paths: Type.Array(Text),
            total: described(
              'The number of tests that fail without the change. `tests` has the first 10.',
              Count,
            ),
            tests: Type.Array(Text),
            failed: described(
              'The number of tests that fail with the change. `failing` has the first 10.',
              Count,
            ),
            failing: Type.Array(Text),
            detail: described(
              "For `fails`, the end of the tests' output. For `missing`, the reason. For `passes`, why the tests could not be added to the change, if so.",
              Text,
            ),
            requirements: described(
              "What the task asks for, as the tests' author lists it. Without a list, the one item is `the task`.",
              Type.Optional(Type.Array(RequirementResult)),
            ),
            correction: described(
              'What the author changed after seeing the tests fail with a change. Any of the `concerns` holds the change.',
              Type.Optional(Type.Object({ diff: Text, concerns: Type.Array(Text) }, closed)),
            ),
            renamed: described(
              'The files that were committed as `path` because `from` was taken, with the identifiers that changed too.',
              Type.Optional(
                Type.Array(
                  Type.Object(
                    {
                      from: Text,
                      path: Text,
                      names: Type.Array(Type.Object({ from: Text, to: Text }, closed)),
                    },
                    closed,
                  ),
                ),
              ),
            ),
            notRunByChecks: described(
              'The files that were added to the change, if no check reports their tests.',
              Type.Optional(Type.Array(Text)),
            ),
          },
          closed,
        ),
      ),
    ),
    reviewer: described(
      'The result of the tests that a reviewer agent wrote, if any.',
      Type.Optional(ReviewerEvidence),
    ),
    pictures: described(
      'How the images that the checks write differ with the change. Absent if there are none, and no image file changes.',
      Type.Optional(
        Type.Object(
          {
            changed: described('Those that differ, are new or are no longer written.', Count),
            unchanged: Count,
            leftOut: described('Those that were not kept, for example because of a limit.', Count),
            files: described('The image files that the diff changes.', Count),
            list: described(
              "The run's blob that lists them.",
              Type.Object({ sha256: Text, bytes: Count }, closed),
            ),
          },
          closed,
        ),
      ),
    ),
    lines: described(
      'Which changed executable lines ran during the tests. `notRun` has at most 30 ranges, in the changed version of each file.',
      Type.Optional(
        Type.Object({ total: Count, ran: Count, notRun: Type.Array(LineRange) }, closed),
      ),
    ),
    hunks: described(
      'The results of reverting each hunk on its own.',
      Type.Optional(trials(LineRange)),
    ),
    mutants: described(
      'The results of injecting small faults into the changed lines.',
      Type.Optional(trials(Type.Object({ path: Text, line: Count, change: Text }, closed))),
    ),
    otherChecks: described(
      'The test checks against which some hunk or mutant was not tried, because their directory does not hold its file.',
      Type.Optional(Type.Array(Text)),
    ),
    notMeasured: described(
      'The measurements that are absent or incomplete, and why.',
      Type.Array(
        Type.Object({ what: Type.Enum(['lines', 'hunks', 'mutants']), why: Text }, closed),
      ),
    ),
    candidates: described(
      'For a task with several candidates: how they compare. Attempts are identified by their `fence`.',
      Type.Optional(
        Type.Object(
          {
            total: Count,
            ranked: described('Those that passed the checks, best first.', Type.Array(Count)),
            decidedBy: described(
              'For each of `ranked` but the last, the criterion that puts it above the next.',
              Type.Optional(
                Type.Array(
                  Type.Enum([
                    'screening',
                    'dependencies',
                    'reproduction',
                    'rival-tests',
                    'label',
                    'review',
                    'hunks',
                    'mutants',
                    'order',
                  ]),
                ),
              ),
            ),
            differences: described(
              'At most 10 tests on which they behave differently.',
              Type.Array(
                Type.Object(
                  { test: Text, passes: Type.Array(Count), fails: Type.Array(Count) },
                  closed,
                ),
              ),
            ),
            differencesOmitted: Count,
          },
          closed,
        ),
      ),
    ),
  },
  closed,
);
export type EvidenceJson = Static<typeof EvidenceJson>;

/**
 * The record as it is. Only its type differs, because the lists of a JSON document are not
 * read-only.
 */
export function evidenceDocument(evidence: work.Evidence): EvidenceJson {
  return structuredClone(evidence) as EvidenceJson;
}
