/**
 * The command table's entries for starting, reviewing, landing and inspecting runs, and for setup.
 * Each entry is a `Command` (see `command.ts`): its help text, its flags, and a `load` function
 * that imports its implementation.
 */
import { REVIEW_KINDS } from '../../../features/runs/contracts/run-options.ts';
import { integer, ADDRESS, number } from '../../shared/flag-types.ts';
import {
  ACCESS,
  CHECK_SETTINGS,
  CLUSTER,
  DAILY_BUDGET,
  FAIL_ON,
  type Flags,
  forSubcommands,
  HOME,
  KEY,
  LIMITS,
  LISTEN,
  ON_CLUSTER,
  ON_CLUSTER_FLEET,
  READ_AS,
  REMOTE,
  RUN,
  YES,
} from '../../shared/flags.ts';
import type { Commands } from './command.ts';
import { SERVICE } from './fleet.ts';

const NEWEST = 'The default is the newest run.';
const NEWEST_WITH_TASK =
  "A task's id is enough. If it fits several tasks, Skein asks which one you mean.";

const ATTACH: Flags = {
  attach: {
    type: 'string',
    multiple: true,
    value: 'FILE',
    help: 'Give the agent this PNG, JPEG, GIF or WebP image',
  },
};

/**
 * For the commands that continue a run. It keeps its sandbox, so one that was started with the flag
 * does not need it again.
 */
const KEPT_SANDBOX: Flags = {
  'no-sandbox': {
    type: 'boolean',
    help: 'Continue a run that has no full sandbox and no record that you waived it',
  },
};

/** The flags of `skein run` that `skein watch` does not accept. */
const NOT_FOR_TICKETS = [
  'message',
  'rerun',
  'directory',
  'goal',
  'mutants',
  'max-minutes',
  'on',
  'fail-on',
  'no-verify',
];

export const RUNNING: Commands = {
  run: {
    usage: '[tasks-file | -]',
    argumentsMax: 1,
    summary: 'Run agents on tasks, and check their changes',
    description: [
      "Gives each task to an agent in a private clone, runs the repository's checks on the result, and commits the changes that pass to the branch `skein/N`, where they are ready for `skein land`. Your files and the branch that you have checked out are not changed.",
      'Tasks come from a file or a Backlog.md folder, from standard input (`-`) or from `--message`. Without tasks, Skein runs the checks and looks for work, such as type errors and lint findings. A paid agent starts only when you name it with `--agent` or `SKEIN_AGENT`.',
      'An agent command may contain `{task}` (the title, the text and any plan around them), `{prompt}`, `{files}`, `{failure}`, `{workspace}`, `{scratch}`, `{session}` and `{usd}`. The values are never parsed as shell code. The command also receives them as `SKEIN_TASK`, `SKEIN_PROMPT` and so on, and as JSON in the file named by `SKEIN_TASK_FILE`.',
      'Flags take precedence over `SKEIN_*` variables, which take precedence over `skein.yaml`.',
    ],
    flags: {
      ...RUN,
      ...ATTACH,
      ...LISTEN,
      record: {
        type: 'boolean',
        help: 'Journal every input, so that the whole run can be replayed',
      },
      plan: {
        type: 'string',
        value: 'ID',
        help: 'Fail unless the plan still has the `id` that `skein plan --json` showed',
      },
      id: {
        type: 'string',
        value: 'ID',
        help: 'Start the run only once, however often the command is repeated',
      },
    },
    commonFlags: ['message', 'agent', 'check', 'max-cost', 'max-agents', 'reproduce'],
    examples: [
      ["skein run -m 'Fix the parser' --agent claude", 'Run one task'],
      ['skein run tasks.md --agent claude --max-cost 5', 'Run a task list with a budget of 5 USD'],
      [
        "skein run tasks.md --agent './fix.sh {task}' --check 'make test'",
        'Use your own agent and check',
      ],
      [
        "skein run -m 'Add a README' --directory apps/shop --agent claude",
        'Work in one package of a monorepo',
      ],
      ['skein run', 'Run the checks and look for work'],
    ],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/run.ts')).runCommand,
  },
  watch: {
    usage: '[repository...]',
    argumentsMax: 64,
    summary: 'Turn labelled tickets into pull requests, until stopped',
    description: [
      'Gives each labelled ticket of GitHub, GitLab, Gitea or Linear, or each task of a file, to an agent, and opens a pull request with the change that passes the checks. CI failures, review comments and conflicts go back to the same agent session. Only the people that `skein.yaml` names can start or steer work.',
      'Each repository (default: this one) needs `forge` and `watch` in its `skein.yaml`. The token comes from `SKEIN_FORGE_TOKEN`. Prints one line per event, as JSON lines when piped.',
    ],
    flags: {
      ...Object.fromEntries(
        Object.entries(RUN).filter(([name]) => !NOT_FOR_TICKETS.includes(name)),
      ),
      'max-agents': {
        type: 'string',
        value: 'N',
        help: 'Tickets of a repository that are worked on at once',
        default: '4',
      },
      'max-cost': {
        type: 'string',
        value: 'USD',
        help: 'Budget of one ticket, with all its feedback',
        default: '5',
      },
      'max-cost-day': {
        type: 'string',
        value: 'USD',
        help: 'Budget per day, divided among the repositories',
        default: '20',
      },
      ...SERVICE,
    },
    commonFlags: ['agent', 'check', 'max-cost', 'max-cost-day', 'max-agents', 'listen'],
    examples: [
      ['skein watch --agent claude', 'Watch the tickets of this repository'],
      [
        'skein watch ~/shop ~/blog --agent claude --max-cost-day 50',
        'Watch two repositories, with 25 USD a day each',
      ],
    ],
    guide: 'guides/watch.md',
    load: async () => (await import('../fleet/commands/watch.ts')).watchCommand,
  },
  plan: {
    usage: '[tasks-file | -]',
    argumentsMax: 1,
    summary: 'Show what a run would do, without starting it',
    description: [
      'Prints the order of the tasks, the critical path, the limits and every command that `skein run` would execute with the same arguments. Starts no agent.',
      'With `--from`, it starts the agent to draft a task file from a specification instead. The agent works in a private clone, under the same limits as in a run. An invalid draft is sent back with its errors, up to `--max-attempts` times in all.',
    ],
    flags: {
      ...RUN,
      ...ATTACH,
      from: {
        type: 'string',
        value: 'SPEC',
        help: 'Draft the tasks from this text file, or from standard input (`-`)',
      },
      out: {
        type: 'string',
        value: 'FILE',
        help: 'Where `--from` writes the tasks: a .md, .yaml or .json file',
        default: 'tasks.md',
      },
      force: { type: 'boolean', help: 'Let `--from` replace an existing task file' },
    },
    commonFlags: ['message', 'agent', 'check', 'max-cost', 'from', 'out', 'force'],
    examples: [
      ['skein plan tasks.md --agent claude', 'Preview a run'],
      ['skein plan --from SPEC.md --agent claude', 'Draft tasks.md from a specification'],
    ],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/plan.ts')).planCommand,
  },
  status: {
    usage: '[run | fleet | host/REALM/NAME | mesh | sector/NAME | cluster/NAME | agent/NAME]',
    argumentsMax: 1,
    summary: 'Show runs, fleets and memories, and what needs attention',
    description: [
      'Without an argument, shows the tasks of all runs that need you, the newest run, and every fleet, flow and memory of the state directory, running or stopped, with the halts, waiting approvals, dead letters and exhausted budgets. For a run it shows the tasks, processes, memory, disk use and cost. It ends with what runs and fleets have spent today and in the last 7 days.',
      'In the home of a cluster node, or with `--store`, shows the nodes, partitions, queues, halts and budgets of the cluster.',
      'With `mesh`, or a sector, cluster or agent of it, lists those members of the running fleet.',
    ],
    flags: {
      spending: {
        type: 'string',
        value: 'DAYS',
        accepts: integer(1, 366),
        implicit: '30',
        help: 'list the spending of the last DAYS days by day, agent, model and user',
      },
      all: { type: 'boolean', help: 'list every task, even if more than ten are finished' },
      'dismiss-loss': {
        type: 'boolean',
        help: 'dismiss the report of commits that the database of a cluster has lost',
      },
      ...HOME,
      ...ON_CLUSTER_FLEET,
    },
    commonFlags: ['spending', 'fleet', 'home'],
    examples: [
      ['skein status', 'Show everything here'],
      ['skein status support --home /srv/app/.skein', 'Show one fleet of a service'],
      ['skein status mesh', 'List the members of the running fleet'],
    ],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/status.ts')).statusCommand,
  },
  logs: {
    usage: '[run] [task] | [fleet] [agent | message]',
    argumentsMax: 2,
    summary: "Show the agents' messages, tool calls and retries",
    description: [
      `Prints the transcript of each attempt. ${NEWEST} A single argument names a run if that run exists, and otherwise a task, in the newest run that has it.`,
      'For a fleet or flow, prints each handled message, failed attempt and dead letter, optionally only those of one agent or message id. Where there is no run, the default is all fleets and flows.',
    ],
    flags: {
      follow: {
        type: 'boolean',
        short: 'f',
        help: 'Keep printing until the run ends, or for a fleet until Ctrl-C (NDJSON when piped)',
      },
      last: {
        type: 'string',
        value: 'N',
        accepts: { ...integer(0, 100_000), example: '1000' },
        showsRange: true,
        help: 'For a fleet or flow: number of past events to show',
        default: '100',
      },
      full: { type: 'boolean', help: 'Show tool input and output in full' },
      ...HOME,
      ...ON_CLUSTER_FLEET,
    },
    commonFlags: ['follow', 'last', 'full', 'fleet'],
    examples: [
      ['skein logs --follow', 'Watch the newest run'],
      ['skein logs support triage --follow', 'Watch one agent of a fleet'],
      ['skein logs 12 parser --full', 'Show everything about one task of run 12'],
    ],
    guide: 'guides/run.md#see-what-an-agent-did',
    load: async () => (await import('../run/commands/logs.ts')).logsCommand,
  },
  context: {
    usage: '[run] [task]',
    argumentsMax: 2,
    summary: 'Show the verified results that dependent tasks receive',
    description: [
      `Prints the result of each finished task: its commit, files, changed signatures, checks and its agent's decisions. With a task, prints the results that it receives, and its own. ${NEWEST}`,
    ],
    flags: {
      prefix: {
        type: 'boolean',
        help: "Print the repository map and skills that the run's model agents share",
      },
      ...HOME,
    },
    examples: [
      ['skein context 12 parser', 'Show what one task of run 12 receives'],
      ['skein context --prefix', 'Show the repository map of the newest run'],
    ],
    guide: 'reference/agents.md#context',
    load: async () => (await import('../run/commands/context.ts')).contextCommand,
  },
  task: {
    usage: '<add | cancel | dismiss> [title | task...]',
    argumentsMax: 1000,
    summary: 'Add a task to a live run, or dismiss one',
    description: [
      "An added task uses the run's agents, checks and limits. Its title is plain text: parentheses name no attributes.",
      'A run holds at most 1,000 added tasks that have not ended. `--from` can be repeated after an interruption: it skips the tasks that the run already has.',
      'Cancelling is final. The agent is stopped, its change is discarded, and the tasks that need it are blocked.',
      'A dismissed task no longer waits for you: `skein land` leaves it out, and its list runs it again. A reply brings it back.',
    ],
    subcommands: [
      ['add <title>', 'Add a task'],
      ['cancel <task>', 'Cancel a task'],
      ['dismiss <task...>', 'Set aside a task that is ready, held, failed or asks a question'],
    ],
    flags: {
      run: {
        type: 'string',
        value: 'N',
        help: 'Run to change',
        default: 'the one with the task, or the newest',
      },
      text: {
        type: 'string',
        value: 'TEXT',
        subcommands: ['add'],
        help: 'add: further instructions',
      },
      needs: {
        type: 'string',
        multiple: true,
        value: 'TASK',
        subcommands: ['add'],
        help: 'add: a task that must be ready first',
      },
      files: {
        type: 'string',
        multiple: true,
        value: 'GLOB',
        subcommands: ['add'],
        help: 'add: paths that the task may change',
        default: 'any',
      },
      id: {
        type: 'string',
        value: 'ID',
        subcommands: ['add'],
        help: 'add: id of the task',
        default: 'derived from the title',
      },
      capability: {
        type: 'string',
        multiple: true,
        value: 'NAME',
        subcommands: ['add'],
        help: 'add: a capability that its agent must have',
      },
      from: {
        type: 'string',
        value: 'FILE',
        subcommands: ['add'],
        help: 'add: all tasks of a task file, instead of a title; `-` reads standard input',
      },
      ...forSubcommands(READ_AS, ['add']),
      wait: {
        type: 'boolean',
        subcommands: ['add'],
        help: 'add: wait for room in the queue instead of failing when it is full',
      },
    },
    commonFlags: ['run', 'text', 'needs', 'files', 'id', 'from', 'wait'],
    examples: [
      [
        "skein task add 'Document the parser' --needs parser --files 'docs/**'",
        'Add a task to the newest run',
      ],
      [
        'skein task add --from more.md --wait',
        'Add a file of tasks, as fast as the run takes them',
      ],
      ['skein task cancel parser --run 12', 'Cancel one task of run 12'],
    ],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/task.ts')).taskCommand,
  },
  resume: {
    usage: '[run | halt/N]',
    argumentsMax: 1,
    summary: 'Resume a stopped or interrupted run, or lift a halt',
    description: [
      `Starts a new session of a run. ${NEWEST} The run keeps its limits, its daily budget and \`--fail-on\` unless you give new ones, so the defaults below apply only to a new run. Raising a limit needs confirmation.`,
      'With `halt/N`, lifts that halt after confirmation. A run that the halt stopped must then be resumed separately.',
    ],
    flags: {
      ...LIMITS,
      ...REMOTE,
      ...LISTEN,
      ...FAIL_ON,
      reason: {
        type: 'string',
        value: 'TEXT',
        help: 'Reason for lifting the halt; only with halt/N',
      },
      ...KEY,
      ...YES,
      ...HOME,
      ...ON_CLUSTER,
      ...KEPT_SANDBOX,
    },
    commonFlags: ['max-cost', 'max-minutes', 'max-agents', 'max-attempts', 'reason', 'yes'],
    examples: [
      ['skein resume', 'Resume the newest run'],
      ['skein resume 12 --max-cost 50 --yes', 'Resume run 12 with a higher budget'],
      ["skein resume halt/3 --reason 'key rotated'", 'Lift a halt'],
    ],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/resume.ts')).resumeCommand,
  },
};

/** The flags that `skein approve` and `skein reject` share. */
const DECISION: Flags = {
  change: {
    type: 'string',
    value: 'COMMIT',
    help: 'The change that you reviewed; fail if the task now holds another one',
  },
  all: { type: 'boolean', help: 'Decide on every held change of the run' },
  key: { ...KEY.key, help: 'Sign the decision on a message with this operator key' },
  ...HOME,
  ...ON_CLUSTER_FLEET,
};
const WHICH_TASKS = `${NEWEST_WITH_TASK} Without a task, it takes the newest run's held change, or all of them with \`--all\`.`;

export const REVIEW: Commands = {
  check: {
    usage: '[branch | commit | A..B | A...B]',
    argumentsMax: 1,
    summary: 'Judge your uncommitted changes, a branch or a range',
    description: [
      "Gives any change the verdict and evidence that an agent's change gets in a run: it passes, is held for review, or is rejected. Changes none of your files or branches, and starts no agent unless you name a `--reviewer`. Exits with 1 if the change is held or rejected.",
      'Without an argument, compares the working tree, with its untracked files, with HEAD. A branch or commit is compared with its merge base with HEAD, or with the default branch if HEAD contains it. Ranges mean what they mean to `git diff`. Settings come from the `skein.yaml` of the base commit.',
    ],
    flags: {
      base: {
        type: 'string',
        value: 'REF',
        help: 'Compare with the merge base with this branch or commit',
      },
      message: {
        type: 'string',
        short: 'm',
        value: 'TEXT',
        help: 'What the change is meant to do',
      },
      reproduction: {
        type: 'string',
        multiple: true,
        value: 'PATH',
        help: 'Test file that was written without seeing the change. It must fail at the base and pass with the change',
      },
      'reproduction-command': {
        type: 'string',
        value: 'CMD',
        needs: ['reproduction'],
        help: 'Command that runs those files, from the top of the repository',
        default: 'the checks that run tests',
      },
      reviewer: {
        ...RUN.reviewer!,
        help: 'Agent that looks for regressions and missed cases, and proves them with tests',
      },
      'max-cost': {
        ...RUN['max-cost']!,
        accepts: number(0, 1_000_000),
        needs: ['reviewer'],
        help: 'The most that the reviewer may spend',
      },
      ...CHECK_SETTINGS,
      'fail-on': {
        type: 'string',
        value: 'VERDICT',
        choices: ['held', 'rejected'],
        help: 'With `rejected`, a held change is listed and exits with 0, unless a check could not run or --require is not met',
        default: 'held',
      },
      rerun: { type: 'boolean', help: 'Run the checks again instead of using cached results' },
      markdown: { type: 'boolean', help: 'Print Markdown for a pull request or a job summary' },
    },
    commonFlags: ['base', 'message', 'check', 'reproduction', 'require', 'fail-on', 'markdown'],
    examples: [
      ['skein check', 'Judge your uncommitted changes'],
      [
        'skein check --base origin/main --fail-on rejected --markdown',
        'Judge a pull request in CI',
      ],
      [
        'skein check fix-parser --reproduction test/bug.test.js',
        'Confirm a branch with an independent test',
      ],
    ],
    guide: 'guides/check.md',
    load: async () => (await import('../run/commands/check.ts')).checkCommand,
  },
  review: {
    usage: '[run] [task...] | [approval/ID...]',
    argumentsMax: 1000,
    summary: 'List the tasks and fleet messages that need you',
    description: [
      'Lists the held changes, questions, failed tasks and ready changes of all runs. For a task that you name, it shows the change of all its rounds. Name a follow-up, such as `parser.2`, for that round alone.',
      `A change is held for review when its checks pass but it also alters how it is judged, for example by editing a test. This command shows each held change with its reasons, and the diff if you name the task or only one change is held. ${NEWEST}`,
      `Decide with \`skein approve\` or \`skein reject\`. To approve a kind of change in advance, use \`skein run --allow\`, or \`allow:\` in \`skein.yaml\` or on a task. The kinds are ${REVIEW_KINDS.join(', ')}.`,
    ],
    flags: { ...HOME, ...ON_CLUSTER_FLEET },
    commonFlags: ['fleet', 'home'],
    examples: [
      ['skein review', 'List what needs you'],
      ['skein review parser', 'Show the diff of one task'],
    ],
    guide: 'guides/review.md',
    load: async () => (await import('../run/commands/review.ts')).reviewCommand,
  },
  approve: {
    usage: '[run] [task...] | approval/ID...',
    argumentsMax: 1000,
    summary: 'Approve a held change or a waiting message',
    description: [
      `Checks the change again and commits it to the run's branch, where it is ready. Starts its agent only to resolve a conflict, and exits with 1 if it does not get there. ${WHICH_TASKS}`,
    ],
    flags: {
      message: {
        type: 'string',
        short: 'm',
        value: 'TEXT',
        help: 'Comment to record in the ledger',
      },
      'no-resolve': { type: 'boolean', help: 'Start no agent to resolve a conflict' },
      ...DAILY_BUDGET,
      ...FAIL_ON,
      ...DECISION,
      all: {
        type: 'boolean',
        help: 'List every held change of the run, or every waiting message, and ask before approving them',
      },
      yes: { type: 'boolean', needs: ['all'], help: 'With `--all`: do not ask for confirmation' },
      ...KEPT_SANDBOX,
    },
    commonFlags: ['message', 'all', 'change'],
    examples: [
      ["skein approve parser -m 'The old test was wrong'", 'Approve one change'],
      [
        "skein approve approval/3f9a1c0e5b7d2a46 -m 'Checked with the customer'",
        'Release a message that a policy holds',
      ],
    ],
    guide: 'guides/review.md',
    load: async () => (await import('../run/commands/approve.ts')).approveCommand,
  },
  reject: {
    usage: '[run] [task...] | approval/ID...',
    argumentsMax: 1000,
    summary: 'Reject a held change or a waiting message',
    description: [
      `Rejects the change, and starts the task's next attempt with the diff and your reason. ${WHICH_TASKS}`,
      'If the run has ended, it continues in this process under its own limits, as after `skein reply`.',
    ],
    flags: {
      message: {
        type: 'string',
        short: 'm',
        value: 'REASON',
        help: 'What the agent should change (required)',
      },
      'tell-user': {
        type: 'boolean',
        help: 'For a message: its end user and the model get the reason too',
      },
      ...DAILY_BUDGET,
      ...DECISION,
      ...KEPT_SANDBOX,
    },
    commonFlags: ['message', 'all', 'change'],
    examples: [["skein reject parser -m 'Fix the code, not the test'", 'Send a change back']],
    guide: 'guides/review.md',
    load: async () => (await import('../run/commands/reject.ts')).rejectCommand,
  },
  reply: {
    usage: '[run] task',
    argumentsMax: 2,
    summary: "Answer a task's agent, or tell it what to change",
    description: [
      `Continues the agent's session with your message, whatever state the task is in. A finished task continues as a follow-up task. Edits in the checkout of \`skein open\` are handed in too, and need no message. ${NEWEST_WITH_TASK}`,
      'If the run has ended, it continues in this process under its own limits, and ends like `skein resume`. Other tasks that are not done are not retried.',
    ],
    flags: {
      message: { type: 'string', short: 'm', value: 'TEXT', help: 'The message for the agent' },
      ...ATTACH,
      attempt: {
        type: 'string',
        value: 'N',
        accepts: integer(1, 999_999),
        excludes: { flags: ['message'], because: 'no agent is started' },
        help: "Replace the task's change with that of this attempt, such as another candidate",
      },
      'no-edits': { type: 'boolean', help: "Do not hand in the edits in the task's checkout" },
      ...DAILY_BUDGET,
      id: {
        type: 'string',
        value: 'ID',
        help: 'Send the reply only once, however often the command is repeated',
      },
      ...KEPT_SANDBOX,
    },
    examples: [
      ["skein reply migration -m 'Use staging'", 'Answer a question'],
      ['skein reply parser', 'Hand in your edits'],
      ['skein reply parser --attempt 3', 'Pick another candidate'],
    ],
    guide: 'guides/review.md#answer-a-question',
    load: async () => (await import('../run/commands/reply.ts')).replyCommand,
  },
  open: {
    usage: '[run] task',
    argumentsMax: 2,
    summary: 'Get a checkout, a preview or a shell for a task',
    description: [
      `Prints the path of a git worktree with the task's latest change and its dependencies. \`skein reply\` hands in your edits, which are screened and checked like an agent's. ${NEWEST_WITH_TASK}`,
      'With `--shell` or `--agent`, you work on the task yourself, in the sandbox and with the private services that an agent gets. When you exit, your edits are handed in. A session has one task and one agent.',
    ],
    flags: {
      serve: {
        type: 'boolean',
        excludes: { flags: ['shell', 'agent', 'message'] },
        help: "Instead, start the application with the task's change in the sandbox, and print its URL",
      },
      shell: { type: 'boolean', help: 'Instead, start your shell in the sandbox' },
      agent: {
        ...RUN['agent']!,
        help: 'Instead, start this preset interactively in the sandbox, optionally with flags',
      },
      message: { ...RUN['message']!, help: 'Start the shell or the agent on this new task' },
      check: { ...RUN['check']!, help: 'Check to run for a new task' },
      'no-sandbox': {
        ...RUN['no-sandbox']!,
        help: 'Start a new task without a sandbox, or continue a run that has none',
      },
    },
    examples: [
      ['skein open parser', 'Look at the work of one task'],
      ['skein open bylines --serve', 'Try a change in a browser'],
      ['skein open parser --shell', 'Finish a task by hand'],
      ["skein open -m 'Add tags' --agent claude", 'Work on a new task with Claude Code'],
    ],
    guide: 'reference/review.md#edit-the-work-yourself',
    load: async () => (await import('../run/commands/open.ts')).openCommand,
  },
  land: {
    usage: '[run] [task...]',
    argumentsMax: 1000,
    summary: 'Bring ready changes into your current branch',
    description: [
      `Checks the run's ready changes again on top of your current branch, then moves that branch. If a task conflicts, its agent resolves that first, within the run's limits. ${NEWEST} To take only some tasks of a run, name them. A task that you have dismissed or sent back is left out, and so are the tasks that need it.`,
    ],
    flags: {
      message: {
        type: 'string',
        short: 'm',
        value: 'TEXT',
        help: 'Message of each commit, which may contain `{title}` and the other placeholders of `commit-message`',
      },
      'with-needs': {
        type: 'boolean',
        help: 'Also land the tasks that the named ones need, which is the default unless you name the run',
      },
      'no-verify': { type: 'boolean', help: "Skip the repository's commit hooks" },
      'no-resolve': { type: 'boolean', help: 'Start no agent to resolve a conflict' },
      ...DAILY_BUDGET,
      ...FAIL_ON,
      'dry-run': { type: 'boolean', help: 'Show what would land, and the id of that plan' },
      plan: {
        type: 'string',
        value: 'ID',
        help: 'Fail unless the plan is still the one that `--dry-run` showed',
      },
      'no-sandbox': {
        type: 'boolean',
        help: 'Run the checks with your full permissions if this machine lacks the full sandbox',
      },
    },
    examples: [
      ['skein land', 'Land the newest run'],
      ['skein land parser', 'Land one task, with its follow-ups and the tasks that it needs'],
      ["skein land parser -m 'fix(parser): accept tabs'", 'Land it with another commit message'],
      ['skein land 12 parser docs', 'Land two tasks of run 12'],
    ],
    guide: 'guides/git.md',
    load: async () => (await import('../run/commands/land.ts')).landCommand,
  },
  pr: {
    usage: '[run] [task...]',
    argumentsMax: 1000,
    summary: 'Open or update the pull request of a run or a task',
    description: [
      `Pushes the run's branch, or a branch for each named task and those that it needs, and opens or updates the pull request. It uses the GitHub CLI, \`gh\`, or the \`forge\` in skein.yaml; without either, it prints the text and the commands to run. If a task conflicts with the base, its agent resolves that first, within the run's limits. ${NEWEST}`,
    ],
    flags: {
      each: { type: 'boolean', help: 'One pull request for each ready task' },
      print: { type: 'boolean', help: 'Print the title and body; do not push' },
      'no-resolve': { type: 'boolean', help: 'Start no agent to resolve a conflict' },
      ...DAILY_BUDGET,
      ...FAIL_ON,
      remote: {
        type: 'string',
        value: 'NAME',
        help: 'Remote to push to',
        default: "the base branch's push remote",
      },
      base: {
        type: 'string',
        value: 'BRANCH',
        help: 'Branch to merge into',
        default: 'the branch that the run started from',
      },
      ...KEPT_SANDBOX,
    },
    examples: [
      ['skein pr', 'Open a pull request for the newest run'],
      ['skein pr parser', 'Open one for a task'],
      ['skein pr 12 --print', 'Preview its text'],
    ],
    guide: 'guides/git.md',
    load: async () => (await import('../run/commands/pr.ts')).prCommand,
  },
};

export const SETUP: Commands = {
  doctor: {
    usage: '',
    argumentsMax: 0,
    summary: 'Check prerequisites and suggest fixes',
    description: [
      'Examines Node, git, the sandbox, agents and their logins, the checks, disk space, halts and earlier runs. Starts no agent and changes nothing in the repository. Exits with 4 if a problem would prevent a run. Outside git, where only fleets can run, it examines Node and the state directory.',
      'On a node of a cluster, or with `--store`, it examines the cluster instead: both servers, the logins, certificates, the clock, the nodes, and whether PostgreSQL keeps acknowledged work.',
    ],
    flags: {
      ...ON_CLUSTER_FLEET,
      local: {
        type: 'boolean',
        help: 'Check this machine and repository, even on a node of a cluster',
      },
      node: {
        type: 'string',
        value: 'NAME',
        help: 'Check that a node could join under this name',
        default: 'SKEIN_NODE',
      },
      ...HOME,
    },
    commonFlags: ['store', 'local', 'home'],
    examples: [
      ['skein doctor', 'Check this machine and repository'],
      ['skein doctor --store postgres://db/skein', 'Check a cluster'],
    ],
    guide: 'troubleshooting.md',
    load: async () => (await import('../commands/doctor.ts')).doctorCommand,
  },
  init: {
    usage: '',
    argumentsMax: 0,
    summary: "Write skein.yaml and try CI's jobs, or write a starter fleet",
    description: [
      "Writes `skein.yaml` with CI's jobs and the default limits. Other detected checks become comments. The file is optional.",
      'It then tries the jobs on the last commit, in the full sandbox and without recording a run. If a job cannot reach its tests, the file is kept and the exit code is 4.',
      'At a terminal, it offers to leave such a job out, or to let an agent repair its entry: `SKEIN_AGENT`, or else the first one on PATH. That costs money, within `SKEIN_MAX_COST` and the other limits of a run. The repair is kept only if a test then passes, and steps that it drops stay listed with `skip`.',
      'Outside a git repository, or with `--fleet`, writes a starter `fleet.ts` instead. With `--shards`, that fleet has three shards that watch the disk. With `--chat`, writes a chat application with a page, which runs on a scripted model or on any OpenAI-compatible endpoint. An existing file is never overwritten.',
      'A starter gets a `.gitignore` for `node_modules`, `.env` and `.skein`. If you have one, only what git does not ignore yet is appended.',
      'If the project has no Skein of its own, a starter also gets a copy in `vendor/skein`, and a `package.json` that names it unless there is one. In a new fleet project, `node_modules/skein` links to the running Skein, so your programs can import it at once; `npm install` switches to the copy.',
    ],
    flags: {
      print: { type: 'boolean', help: 'Print the file, and write and try nothing' },
      'no-sandbox': {
        type: 'boolean',
        help: 'Try the jobs as `skein run --no-sandbox` would run them',
      },
      fleet: { type: 'boolean', help: 'Write a starter `fleet.ts` instead' },
      shards: {
        type: 'boolean',
        excludes: { flags: ['fleet', 'chat'], because: 'they write different starters' },
        help: 'Write a fleet of three shards instead',
      },
      chat: {
        type: 'boolean',
        excludes: { flags: ['fleet'], because: 'they write different starters' },
        help: 'Write a chat application instead',
      },
    },
    examples: [
      ['skein init', 'Write the file and try its jobs'],
      ['skein init --print', 'Preview it'],
      ['skein init --fleet', 'Write a fleet that needs no API key and no git'],
      ['skein init --chat', 'Write a durable chat that needs no API key'],
    ],
    guide: 'reference/skein-yaml.md',
    load: async () => (await import('../run/commands/init.ts')).initCommand,
  },
  completion: {
    usage: '<bash | zsh | fish>',
    argumentsMax: 1,
    summary: 'Print a shell completion script',
    description: [
      'The script completes commands, subcommands, flags and their values, and otherwise file names. If you save it to a file, save it again after you upgrade Skein.',
    ],
    subcommands: [
      ['bash', 'Add `eval "$(skein completion bash)"` to `~/.bashrc`'],
      ['zsh', 'Add `eval "$(skein completion zsh)"` to `~/.zshrc`, after `compinit`'],
      ['fish', 'Save the script as `~/.config/fish/completions/skein.fish`'],
    ],
    flags: {},
    examples: [
      [
        'skein completion fish > ~/.config/fish/completions/skein.fish',
        'Install completion for fish',
      ],
    ],
    guide: 'reference/cli.md',
    load: async () => (await import('../commands/completion.ts')).completionCommand,
  },
};

export const INSPECT: Commands = {
  runs: {
    usage: '[list | show | open | drop | prune] [run]',
    argumentsMax: 2,
    summary: 'List, show or remove runs',
    description: [
      'Manages the runs of this repository. `show` and `open` default to the newest run.',
    ],
    subcommands: [
      ['list', 'List the runs, newest first (default)'],
      ['show [run]', "Print a run's summary"],
      ['open [run]', "List a run's unfinished tasks and what was tried"],
      ['drop <run>', 'Remove a run and its branch'],
      ['prune', 'Remove old runs that have no unmerged or held changes'],
    ],
    flags: {
      all: {
        type: 'boolean',
        subcommands: ['show'],
        help: 'show: list every finished task, even if there are more than ten',
      },
      force: {
        type: 'boolean',
        subcommands: ['drop'],
        help: 'drop: remove the run even if it has unmerged or held changes',
      },
      keep: {
        type: 'string',
        value: 'N',
        accepts: integer(0, 999_999),
        subcommands: ['prune'],
        help: 'prune: keep the newest N runs',
        default: '20',
      },
      days: {
        type: 'string',
        value: 'N',
        accepts: integer(0, 999_999),
        subcommands: ['prune'],
        help: 'prune: keep the runs of the last N days',
        default: '7',
      },
      'dry-run': {
        type: 'boolean',
        subcommands: ['prune'],
        help: 'prune: only list the runs that would be removed',
      },
    },
    examples: [
      ['skein runs open 12', 'See what is left of run 12'],
      ['skein runs prune --keep 5 --dry-run', 'Preview a cleanup'],
    ],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/runs.ts')).runsCommand,
  },
  agents: {
    usage: '[list | show | reset] [agent]',
    argumentsMax: 2,
    summary: 'Show the cards and reputations of coding agents',
    description: [
      'Lists the agents that `skein.yaml` defines or that have worked in this repository. A score goes from 0 to 1 and starts at 0.5. It comes from check results, cost and later reverts.',
    ],
    subcommands: [
      ['list', 'List the agents, the highest score first (default)'],
      ['show <agent>', "Explain an agent's score"],
      ['reset <agent>', 'Stop counting its earlier attempts'],
    ],
    flags: {},
    examples: [
      ['skein agents', 'Compare the agents'],
      ['skein agents show claude', 'See where a score comes from'],
    ],
    guide: 'reference/agents.md#reputation',
    load: async () => (await import('../run/commands/agents.ts')).agentsCommand,
  },
  skills: {
    usage: '[list | show | accept | reject] [skill]',
    argumentsMax: 2,
    summary: 'Review skills proposed from recurring failures',
    description: [
      'When the same failure occurs in two tasks and a retry fixes it, Skein proposes a `SKILL.md` file that shows the fix. Proposals stay in `.skein/skills/` until you accept them. The start of a name is enough if it is unique.',
    ],
    subcommands: [
      ['list', 'List the skills, proposals first (default)'],
      ['show <skill>', 'Print its `SKILL.md`'],
      ['accept <skill>', 'Copy it into the working tree, for you to commit'],
      ['reject <skill>', 'Stop proposing it'],
    ],
    flags: {
      dir: {
        type: 'string',
        value: 'DIR',
        subcommands: ['accept'],
        help: 'accept: directory of skills, relative to the repository',
        default: '.agents/skills',
      },
    },
    examples: [
      ['skein skills', 'List the proposals'],
      ['skein skills accept avoid-missing --dir .claude/skills', 'Accept one for Claude Code'],
    ],
    guide: 'reference/agents.md#turn-recurring-failures-into-skills',
    load: async () => (await import('../run/commands/skills.ts')).skillsCommand,
  },
  explain: {
    usage: '[run] <task | message | halt/N>',
    argumentsMax: 2,
    summary: 'Tell the history of a task, a message or a halt',
    description: [
      'Tells what happened, from the first input to the outcome: each attempt, what it did, why it failed, and what people decided. `--trace` and the JSON document list every recorded step, with its ledger entry.',
    ],
    flags: {
      trace: { type: 'boolean', help: 'List every recorded step, also the internal ones' },
      run: {
        type: 'string',
        value: 'N',
        help: 'Run to search',
        default: 'the newest with the task; for a message id, every host',
      },
      user: { type: 'string', value: 'ID', help: 'The end user whose message it is' },
      ...ON_CLUSTER_FLEET,
      ...HOME,
    },
    commonFlags: ['run', 'trace', 'user', 'fleet'],
    examples: [
      ['skein explain parser --run 12', 'Find out why a task failed'],
      ['skein explain halt/3', 'See what a halt stopped'],
    ],
    guide: 'guides/audit.md',
    load: async () => (await import('../commands/explain.ts')).explainCommand,
  },
  compare: {
    usage: '[run] [run]',
    argumentsMax: 2,
    summary: 'Compare two runs, or the agents of one run',
    description: [
      `Shows attempts, time and cost side by side, and how many of the changes that agents reported as done really passed. With one run, compares its agents. ${NEWEST}`,
    ],
    flags: {},
    examples: [['skein compare 11 12', 'Compare two runs of the same tasks']],
    guide: 'guides/run.md',
    load: async () => (await import('../run/commands/compare.ts')).compareCommand,
  },
  metrics: {
    usage: '[run | fleet | host/REALM/NAME]',
    argumentsMax: 1,
    summary: 'Print the metrics of runs and live hosts in Prometheus format',
    description: [
      'The default is the newest run and every other host of the state directory, whose samples get a `host` label. The output is Prometheus text even when piped; `--json` wraps the metrics in a document.',
    ],
    flags: {
      rules: { type: 'boolean', help: 'Print the Prometheus alert rules instead' },
      ...HOME,
      ...ON_CLUSTER_FLEET,
    },
    commonFlags: ['rules', 'fleet', 'home'],
    examples: [
      ['skein metrics 12', 'Print the metrics of run 12'],
      ['skein metrics --rules > skein-rules.yaml', 'Save the alert rules'],
    ],
    guide: 'guides/monitoring.md',
    load: async () => (await import('../run/commands/metrics.ts')).metricsCommand,
  },
  console: {
    usage: '',
    argumentsMax: 0,
    summary: 'Serve the web console and the HTTP API',
    description: [
      'Prints a URL and serves the console until Ctrl-C, for the state directory and, in the home of a node or with `--store`, its cluster. The URL contains an access token: anyone who has it can read everything, start runs with the agents of `skein.yaml`, approve and halt. Such a run works on this machine, and continues after Ctrl-C.',
      'Programs use the HTTP API with the token in the file `api.token` of the state directory, or in `SKEIN_API_TOKEN`.',
    ],
    flags: {
      listen: {
        type: 'string',
        value: '[HOST:]PORT',
        accepts: ADDRESS,
        help: 'Address to listen on',
        default: '127.0.0.1, any free port',
      },
      ...ACCESS,
      ...HOME,
      ...CLUSTER,
    },
    commonFlags: ['listen', 'public-url', 'access', 'home'],
    examples: [['skein console --listen 4100', 'Serve the console on port 4100']],
    guide: 'guides/console.md',
    load: async () => (await import('../commands/console.ts')).consoleCommand,
  },
};
