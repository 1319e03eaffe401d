/**
 * The tools that `skein mcp` offers to an agent. Each returns the JSON document of the CLI command
 * of the same name.
 */
import { resolve } from 'node:path';
import { type Static, type TObject, Type } from 'typebox';
import type { MemoryTarget } from '../../features/memory/index.ts';
import { isApprovalId } from '../../operations/approvals.ts';
import { withDeployment } from '../../operations/deployments.ts';
import { haltScope, orderHalt } from '../../operations/halts.ts';
import type { Deployment, Location, Target } from '../../operations/index.ts';
import { learnIn } from '../../operations/memory/learn.ts';
import { recallFrom } from '../../operations/memory/recall.ts';
import {
  chooseMemory,
  learnFromRuns,
  selectMemories,
  selectWritableMemories,
} from '../../operations/memory/targets.ts';
import { namesMesh } from '../../operations/mesh-targets.ts';
import { explainTarget, haltTarget, hostTarget, ledgerTarget } from '../../operations/targets.ts';
import { explainSubject } from '../../operations/timelines.ts';
import { locateHome } from '../../platform/home-location.ts';
import { unwrap } from '../../platform/problem.ts';
import {
  explanationDocument,
  haltDocument,
  learnedDocument,
  noMemoriesDocument,
  recalledDocument,
  runsDocument,
  verificationDocument,
} from '../shared/documents.ts';
import { readReview, reviewDocument } from '../shared/review.ts';
import { statusDocument } from '../shared/status-document.ts';
import type { Surface } from '../shared/surface.ts';

/**
 * What a tool works with: the process's variables and working directory (`surface`), and the
 * `location` of the state directory and its cluster.
 */
export interface ToolContext {
  readonly surface: Surface;
  readonly location: Location;
}

/** One tool. `does` is its description, and `takes` is the schema of its input. */
export interface Tool {
  readonly name: string;
  readonly does: string;
  readonly takes: TObject;
  /** Whether the tool is read-only. */
  readonly reads: boolean;
  /**
   * Computes the result. Null for `run`, `plan` and `check`, which the server runs as child
   * processes.
   */
  readonly answer: ((input: unknown, context: ToolContext) => Promise<unknown>) | null;
}

/**
 * Defines a tool, and infers the type of its input from the schema. The second argument says
 * whether it is read-only.
 */
function tool<T extends TObject>(
  name: string,
  reads: boolean,
  does: string,
  takes: T,
  answer: ((input: Static<T>, context: ToolContext) => Promise<unknown>) | null,
): Tool {
  return {
    name,
    reads,
    does,
    takes,
    answer: answer && ((input, context) => answer(input as Static<T>, context)),
  };
}

/** Runs `use` on the state directory or the cluster, whichever `target` refers to. */
function withTarget<T>(
  { location }: ToolContext,
  target: Target,
  use: (deployment: Deployment) => Promise<T>,
): Promise<T> {
  return withDeployment(location, target, use);
}

/**
 * Finds the state directory and its memory stores. The lessons of recent runs are first added to
 * the repository's memory.
 */
async function findMemories(
  location: Location,
): Promise<{ readonly home: string; readonly targets: readonly MemoryTarget[] }> {
  // With `create`, a state directory that the user named need not exist yet.
  const home = unwrap(
    locateHome({
      ...location,
      create: location.home !== null || (location.env['SKEIN_HOME'] ?? '') !== '',
    }),
  );
  await learnFromRuns(home);
  return { home, targets: selectMemories(home, null) };
}

const text = (description: string): ReturnType<typeof Type.String> =>
  Type.String({ minLength: 1, maxLength: 16_000, description });
/** A text that becomes a command-line argument, which cannot contain NUL. */
const argument = (description: string): ReturnType<typeof Type.String> =>
  Type.String({ minLength: 1, maxLength: 16_000, pattern: '^[^\\u0000]*$', description });
const closed = { additionalProperties: false };
const run = Type.Optional(text('Run number, such as 12 (default: the newest run)'));

export const TOOLS: readonly Tool[] = [
  tool(
    'status',
    true,
    "Lists the tasks of all runs that need a person, and shows the state of one run: its tasks, what is ready on its branch, what was rejected and why, and the cost. Can also show the members of a running fleet's mesh.",
    Type.Object(
      {
        of: Type.Optional(
          text(
            'A run number such as 12, or mesh, sector/NAME or agent/NAME (default: the newest run)',
          ),
        ),
      },
      closed,
    ),
    async ({ of = null }, context) =>
      namesMesh(of)
        ? (await import('./mesh-status.ts')).meshStatusDocument(context.location, of)
        : statusDocument(
            await withTarget(context, hostTarget(of), (one) => one.status(of)),
            context.surface,
          ),
  ),
  tool(
    'runs',
    true,
    'Lists the runs of this repository, newest first.',
    Type.Object({}, closed),
    async (_, { surface }) =>
      runsDocument(await unwrap(await surface.openRuns(surface.cwd)).list()),
  ),
  tool(
    'plan',
    true,
    'Shows what a run of these tasks would do: order, critical path, limits and every command. Starts nothing.',
    Type.Object(
      { tasks: Type.Array(text('A task in plain language'), { minItems: 1, maxItems: 100 }) },
      closed,
    ),
    null,
  ),
  // It writes nothing, but it executes the change's code, so a client should not approve it as
  // read-only. The client can neither choose the checks nor vouch for a reproduction.
  tool(
    'check',
    false,
    "Judges the uncommitted changes, a branch or a range: runs the repository's checks before and after it in a sandbox, and reports whether it passes, needs review or is rejected, and which changed code no test pins down. Changes nothing. Call it before you say that work is done.",
    Type.Object(
      {
        change: Type.Optional(
          argument('A branch, a commit, A..B or A...B (default: the working tree)'),
        ),
        base: Type.Optional(argument('Compare with the merge base with this branch or commit')),
        message: Type.Optional(argument('What the change is meant to do')),
      },
      closed,
    ),
    null,
  ),
  tool(
    'explain',
    true,
    'Lists every recorded step of a task or message and who decided it. Use it to find out why a task passed, was rejected or is still open.',
    Type.Object(
      {
        what: text('Id of a task or a message'),
        run,
        user: Type.Optional(text('The end user whose message it is')),
      },
      closed,
    ),
    async ({ what, run: of = null, user = null }, context) =>
      explanationDocument(
        what,
        await withTarget(context, explainTarget(what, of), (one) =>
          explainSubject(one, what, of, user),
        ),
      ),
  ),
  tool(
    'review',
    true,
    'Lists the tasks that need a person: held changes, questions, failures and ready changes. The held changes of one run come with their diffs. Show them to the user: only a person may approve or reject them.',
    Type.Object({ run }, closed),
    async ({ run: of = null }, context) => {
      // `reach` chooses where to look. Approval requests may be in a fleet of the cluster, but a
      // run is always in the local state directory.
      const target = {
        reach: of === null || isApprovalId(of) ? 'fleet' : 'directory',
        subject: of,
      } as const;
      return reviewDocument(
        await withTarget(context, target, (one) => readReview(one, of === null ? [] : [of], [])),
      );
    },
  ),
  tool(
    'verify',
    true,
    "Checks that a run's signed ledger has not been altered.",
    Type.Object({ run }, closed),
    async ({ run: ledger = null }, context) =>
      verificationDocument(
        await withTarget(context, ledgerTarget(ledger), (one) => one.verify({ ledger })),
      ),
  ),
  tool(
    'recall',
    true,
    'Searches what agents and people have learned about this repository. Returns each memory with its confidence and why it matched, and reports gaps.',
    Type.Object(
      {
        question: text('Search terms'),
        limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 100 })),
      },
      closed,
    ),
    async ({ question, limit }, { location }) => {
      const { home, targets } = await findMemories(location);
      if (targets.length === 0) return noMemoriesDocument(home);
      return recalledDocument(
        await recallFrom(targets, { text: question, ...(limit === undefined ? {} : { limit }) }),
      );
    },
  ),
  tool(
    'learn',
    false,
    'Stores a memory for the next agent or person who works here. Store only what you observed or measured here and what is not obvious from the code.',
    Type.Object(
      {
        text: text('One self-contained statement'),
        fact: Type.Optional(
          text(
            'The statement as a single-valued fact, such as "node version = 24", so that another value causes a conflict',
          ),
        ),
        confidence: Type.Optional(
          Type.Integer({ minimum: 1, maximum: 100, description: 'Confidence in percent' }),
        ),
        tags: Type.Optional(Type.Array(text('A tag'), { maxItems: 16 })),
      },
      closed,
    ),
    async (statement, { location }) => {
      const { home } = await findMemories(location);
      // With `true`, `chooseMemory` skips the named stores that programs opened for their own use.
      return learnedDocument(
        await learnIn(
          chooseMemory(home, await selectWritableMemories(home, null), 'learn', true),
          statement,
        ),
      );
    },
  ),
  tool(
    'halt',
    false,
    'Immediately stops every process that Skein runs in this repository, or those of one run or agent. Only a person can lift a halt.',
    Type.Object(
      {
        what: Type.Optional(text('run/12 or agent/NAME (default: everything)')),
        reason: text('Reason for the halt'),
      },
      closed,
    ),
    async ({ what, reason }, context) => {
      const { cwd, env } = context.surface;
      const key =
        env['SKEIN_OPERATOR_KEY'] === undefined ? null : resolve(cwd, env['SKEIN_OPERATOR_KEY']);
      const request = { scope: haltScope(what), level: 'HALTED', reason, key } as const;
      return haltDocument(
        await withTarget(context, haltTarget(request.scope), (one) => orderHalt(one, request)),
      );
    },
  ),
];

/**
 * The `run` tool, offered only if the user has enabled it. The user chooses its agents and limits,
 * never the client.
 */
export const RUN_TOOL: Tool = tool(
  'run',
  false,
  'Runs agents on tasks, each in a private clone, and commits the changes that pass the checks to a new branch. Without tasks, looks for work such as type errors and lint findings. Returns when the run ends, or after wait_s seconds while the run continues; then call status.',
  Type.Object(
    {
      tasks: Type.Optional(
        Type.Array(text('A task in plain language, with all the context that its agent needs'), {
          maxItems: 100,
        }),
      ),
      wait_s: Type.Optional(
        Type.Integer({
          minimum: 1,
          maximum: 3600,
          description: 'Seconds to wait for the run to end (default: 50)',
        }),
      ),
    },
    closed,
  ),
  null,
);
