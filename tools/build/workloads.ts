/**
 * What commands and imports load. Each list names the modules that are started or imported
 * dynamically, as patterns below `src/`; their static imports follow. A module that is missing here
 * costs only a few more files.
 */
export type Workloads = Readonly<Record<string, readonly string[]>>;

const start = ['surfaces/cli/{process,help/text}', 'platform/{heap-growth,proxy}'];
const planning = [
  ...start,
  'operations/repo/open',
  'features/runs/plan/prepare',
  'runtime/embedded/supervisor/probe',
];

/**
 * Each of these loads nothing that it does not need. Every further one divides the chunks of the
 * others.
 */
export const COMMON: Workloads = {
  start,
  // Browsers and edge runtimes load these, so their chunks must hold nothing that needs Node.
  client: ['entry/client'],
  portable: ['entry/member', 'features/decide/core/index'],
  supervisor: ['runtime/embedded/supervisor/main'],
  commits: ['runtime/embedded/store/commit-thread'],
  screening: ['features/runs/verdict/pure-functions'],
  status: [
    ...start,
    'surfaces/cli/{run/commands/status,run/status-text,home/status,home/spending}',
    'operations/{directory/hosts,directory/status,repo/open,repo/task-list,spending-sources}',
    'features/{fleet/inspect/spending,runs/history/spending,runs/history/task-change,runs/plan/swarm}',
    'features/runs/workspace/io/repository/open',
    'surfaces/cli/halt/commands/halt',
  ],
  fleet: ['entry/fleet'],
  check: [
    ...planning,
    'surfaces/cli/run/commands/check',
    'operations/repo/check-change',
    'features/runs/change-check/judge-change',
  ],
  run: [
    ...planning,
    'surfaces/{cli/run/commands/run,console/assets,report/record,shared/diff/diff-page}',
    'operations/repo/{run-outline,run-start,task-list}',
    'features/runs/{config/read,delivery/task-places,history/evidence,live-run,tasks/core/task-file}',
    'features/runs/history/{run-cache,run-memory,reputation/archive}',
    'platform/policy/policy',
    'features/runs/delivery/deliveries',
  ],
};

/**
 * Services that need no coding runs. They divide the common chunks only once, and the remaining
 * modules among them.
 */
export const SERVICES: Workloads = {
  host: ['features/fleet/{open,monitoring/store-size}'],
  memory: ['entry/memory'],
  library: ['entry/index'],
  server: ['surfaces/cli/{api-server,fleet/commands/up}'],
  cluster: ['features/fleet/cluster/open'],
  mesh: ['surfaces/cli/mesh/commands/*'],
  watch: ['operations/watch/watch-fleet'],
};

/**
 * Those commands and entry points that need at most `SMALL_CHARS_MAX` of code share their chunks
 * with nothing larger.
 */
export const COMMANDS: readonly string[] = ['surfaces/cli/**/commands/*', 'surfaces/cli/*/command'];
export const SMALL_CHARS_MAX = 1_250_000;
