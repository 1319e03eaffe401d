/**
 * Which test files run when: in `npm test`, in the gate, in `.ci/run full` or in `.ci/run interop`.
 */
import { globSync, readFileSync } from 'node:fs';
import { matchesGlob } from 'node:path';

/**
 * The gate runs the tests of each file whose full name contains `name`. Each entry must pass at
 * least one test.
 */
export const SMOKE: readonly { readonly file: string; readonly name: string }[] = [
  { file: 'test/real/one-ticket.test.ts', name: 'one ticket becomes a merged pull request' },
  { file: 'test/cluster/example.test.ts', name: 'finishes the tickets of a killed node once' },
  { file: 'test/surfaces/console/runs-review.test.ts', name: 'with Chromium, a review' },
  { file: 'test/real/imitated-mac.test.ts', name: 'two conflicting tasks finish and land' },
  { file: 'test/packed/packed.test.ts', name: 'what is published' },
  { file: 'test/packed/packed.test.ts', name: 'installed globally from a git URL' },
];

/**
 * One to a few seconds each: too slow for every save, so not in a plain `npm test`, but the gate
 * and `full` run them.
 */
export const MEDIUM: readonly string[] = [
  'examples/trading/trades.test.ts',
  'src/features/memory/core/convergence.test.ts',
  'src/features/memory/core/sync/{replicas,snapshot-transfers}.test.ts',
  'src/features/runs/history/reputation/reverts.test.ts',
  'src/features/runs/plan/rehearse.test.ts',
  'src/features/runs/tasks/core/task-file.test.ts',
  'src/features/runs/verdict/coverage/line-coverage.test.ts',
  'src/runtime/embedded/store/write-ahead-log.test.ts',
  'src/features/runs/agents/io/{activity,machine-connection}.test.ts',
  'src/features/runs/agents/io/model/tools.test.ts',
  'test/core/ports/history.test.ts',
  'test/features/decide/learning.test.ts',
  'test/features/fleet/{commands,early-failures,held-budgets,in-application,ordinary-code,other-messages,reservations,step-failures}.test.ts',
  'test/features/fleet/mesh/resilience.test.ts',
  'test/features/fleet/rejections.test.ts',
  'test/features/fleet/engine/{budgets,canary,command,replay-data,replay-lint,stored-values}.test.ts',
  'test/features/memory/{conflicts,notes,sync-auth,transfer,yjs}.test.ts',
  'test/features/runs/{apply-change,evidence-settings,pull-request-template,secret-changes,task-change}.test.ts',
  'test/features/runs/checks/{node-test-events,ready-task-checks,vet}.test.ts',
  'test/features/runs/evidence/actor-properties.test.ts',
  'test/features/runs/model-agent/conversation.test.ts',
  'test/features/runs/perf/git-starts.test.ts',
  'test/features/runs/repository/{checkout-pool,left-out,obstacles}.test.ts',
  'test/features/runs/simulation/work.test.ts',
  'test/migrations/features/memory/stored-memories.test.ts',
  'test/migrations/features/fleet/{embedded,killed}.test.ts',
  'test/operations/directory.test.ts',
  'test/operations/watch/{base-settings,invariants}.test.ts',
  'test/platform/halt/record.test.ts',
  'test/public-api/bundle.test.ts',
  'test/runtime/simulation/reference-fleet/reference-fleet.test.ts',
  'test/runtime/store/damage.test.ts',
  'test/runtime/supervisor/{confinement,supervisor}.test.ts',
  'test/surfaces/cli/{init,run}.test.ts',
  'test/surfaces/http/{routes,schedules}.test.ts',
  'test/tools/{rules,workflows}.test.ts',
];

/**
 * Not in a plain `npm test`: mostly whole runs, many processes or real waits. `npm test -- <path>`
 * selects them too.
 */
export const SLOW: readonly string[] = [
  'test/surfaces/cli/init-jobs.test.ts',
  'examples/support-desk/fleet.test.ts',
  'examples/quorum-vote/main.test.ts',
  'test/public-api/{entry-points,full-disk,hostile-values,long-lists}.test.ts',
  'test/features/fleet/{accepted-work,addressing,call-bids,call-faults,calls,client,client-operations,context-users,crashes,entities,failure-model,many-dead-letters,real-failures,flags,gather,memory,operated-schedules,order-approvals,restored-data,restored-elsewhere,schedules,shared-state,stored-schedules,user-model,user-namespaces,user-scopes,work-ids,external/*,partition/partitions}.test.ts',
  'test/{runtime/proxy/clients,features/runs/forges/gitlab-polls}.test.ts',
  'test/features/fleet/engine/{approvals,calls,compensations,data,default-steps,explicit-identity,lost-waits,map,parallel-steps,plain-promises,recovery,retention,steps,storm-handlers}.test.ts',
  'test/runtime/store/prune.test.ts',
  'test/migrations/features/shards/standalone.test.ts',
  'test/surfaces/cli/{home,plain-output,soak,up}.test.ts',
  'test/manual/*.test.ts',
  'test/features/fleet/llm/*.test.ts',
  'test/{features/fleet,surfaces/cli}/project/*.test.ts',
  'test/features/fleet/shards/coordination.test.ts',
  'examples/{cost,memory}/main.test.ts',
  'src/features/memory/core/steps-at-scale.test.ts',
  'src/features/runs/goals/health/health.test.ts',
  'src/features/runs/goals/lint/lint.test.ts',
  'src/features/runs/goals/mutants/mutants.test.ts',
  'src/features/runs/goals/types/type-validation.test.ts',
  'test/operations/backup/{backup,incremental}.test.ts',
  'test/operations/coding/*.test.ts',
  'test/operations/run-reader.test.ts',
  'test/migrations/features/runs/open-runs.test.ts',
  'test/migrations/features/fleet/calls/open-calls.test.ts',
  'test/migrations/features/fleet/mesh/standalone.test.ts',
  'test/operations/ledger/{logs,postmortem,verify-since}.test.ts',
  'test/features/memory/consensus/{group,simulation}.test.ts',
  'test/features/memory/{aged,configurations,for-user,forget,forget-runs,separation,instances,model,places,processes,recall-store,runs,scale,secrecy,semantic,sync,uncommitted-learns,vectors,verify}.test.ts',
  'test/features/fleet/mesh/{absent,act,cascade,conflicts,contradictions,duplicates,enrolment,failed-writes,functions,handlers,join,keys,model-sentences,person,remote,reports,routing,verbs}.test.ts',
  'test/features/runs/forges/{github,github-base,github-tokens,gitlab,gitlab-watch,linear}.test.ts',
  'test/features/models/run.test.ts',
  'test/features/runs/model-agent/servers.test.ts',
  'test/features/runs/{catalogue,change-check,check-cost,claims,commit-messages,conflicts,conversations,cost-pool,daily-shares,directory,draft,elsewhere,estimated-cost,interrupted-run,land-hooks,land-subsets,landing-plan,limits-and-rejections,machines,merges,one-pass,pull-request-rewrites,pull-requests,remembered-limits,removed-settings,reputation,required-sandbox,review,screening,second-run,taken-change,usage-limits,verdict}.test.ts',
  'src/features/runs/plan/remaining-tasks.test.ts',
  'test/features/runs/checks/{activities,changes,cli-projects,dependencies,guides,known-failures,ordinary-repositories,postinstall,private-copies,strength,unconfigured,untested}.test.ts',
  'test/features/runs/evidence/{candidates,objections,reproduction,requirements,revisions}.test.ts',
  'test/features/runs/goals/goals.test.ts',
  'test/features/runs/planned-command.test.ts',
  'test/features/runs/{preview,preview-processes,preview-services,session}.test.ts',
  'test/features/runs/routing/{added-tasks,machines}.test.ts',
  'test/features/simulate/command.test.ts',
  'test/features/runs/context/{decisions,memory,run}.test.ts',
  'test/core/governance/{alerts,contracts,run}.test.ts',
  'test/platform/halt/{fleet,later-runs,working-trees}.test.ts',
  'test/features/runs/retention.test.ts',
  'test/runtime/bus/{members,moves,refused,socket-bus}.test.ts',
  'test/features/runs/model-agent/{run,session}.test.ts',
  'test/features/runs/repository/{commit-rules,filters,landing,open,take,trees,workspace}.test.ts',
  'test/runtime/store/kill.test.ts',
  'test/runtime/supervisor/{host-death,logins,probe,sandbox,sandbox-runtime}.test.ts',
  'test/surfaces/cli/{bad-input,signals}.test.ts',
  'test/tools/test-runner.test.ts',
];

/** Never in `npm test`, and with longer time limits: outside programs, killed processes. */
export const LONG: readonly string[] = [
  'examples/delegation/demonstration.test.ts',
  'examples/{incident,mesh}/main.test.ts',
  'examples/{trading,watch}/main.test.ts',
  'test/operations/watch{,-linear,-provider,-restarts,-waits}.test.ts',
  'test/features/fleet/engine/killed.test.ts',
  'test/features/memory/{commands,cutting-world}.test.ts',
  'test/features/runs/checks/{jobs,languages,linted-builds,verification}.test.ts',
  'test/features/runs/kill/{crash,elsewhere,kill}.test.ts',
  'test/features/runs/pains/pains.test.ts',
  'test/features/runs/perf/responsive.test.ts',
  'test/migrations/features/fleet/postgres.test.ts',
  'test/platform/halt/levels.test.ts',
  'test/runtime/bus/{crowd,hosts}.test.ts',
  'test/runtime/nats/{bus,deployments,halt,hosts,leases,members,register,storm}.test.ts',
  'test/{runtime/postgres,cluster}/**/*.test.ts',
  'test/surfaces/http/{runs,runs-evidence}.test.ts',
  'test/surfaces/task-rounds.test.ts',
  'test/features/runs/pictures.test.ts',
  'test/surfaces/http/runs-start.test.ts',
  'test/surfaces/a2a/{a2a-work,a2a}.test.ts',
  'test/surfaces/console/*.test.ts',
  'test/surfaces/http/inbox.test.ts',
  'test/surfaces/http/{fleets,fleets-cluster,spending}.test.ts',
  'test/surfaces/mcp/mcp.test.ts',
  'test/surfaces/{mcp/mcp,a2a/a2a}-fleet.test.ts',
  'test/surfaces/http/{records,refusals}.test.ts',
  'test/features/runs/last-change.test.ts',
  'test/surfaces/http/{client,cluster,generated-client,masking,messages,progress}.test.ts',
  'test/surfaces/report/browser.test.ts',
  'test/features/runs/task-list.test.ts',
  'test/surfaces/http/{guard,oidc}.test.ts',
  'test/surfaces/http/user-{page,token*}.test.ts',
  'test/{chaos,packed,real}/**/*.test.ts',
];

/**
 * The files that only `.ci/run interop` runs. Each feature that they use also has tests in
 * `npm test` or `full`.
 */
export const INTEROP_ONLY: readonly string[] = [
  // Matrices of versions, languages and SDKs.
  'test/features/fleet/llm/sdk-versions.test.ts',
  'test/real/{watch-restore,same-test-file,member-lifecycle}.test.ts',
  // Long chaos runs.
  'test/chaos/cluster/{faults,failover/failover}.test.ts',
  'test/chaos/{interrupted,kill,memory-relay,mesh-anywhere,mesh-members}.test.ts',
  'test/cluster/{on-call,topic-restore,topics-faults,user-model}.test.ts',
  'test/real/{watch,watch-team}.test.ts',
  // Further journeys with an outside program.
  'test/real/{pull-requests,watch-guide,watch-merge-rules,watch-provider,watch-review,watch-settings,watch-steering}.test.ts',
  'test/{cluster/console-review,packed/image,real/kubernetes/pods,surfaces/console/jobs}.test.ts',
  // Guides and examples, from start to end.
  'test/{manual,cluster}/guides-*.test.ts',
  'test/{real/applications-guide,cluster/mesh-example}.test.ts',
  'examples/{incident,trading,watch}/main.test.ts',
];

/** They register global OpenTelemetry providers, so each needs a process of its own. */
export const ISOLATED: readonly string[] = ['test/features/fleet/tracing/*.test.ts'];

/** The gate or `full` runs a few seeds of each; `npm run test:chaos` runs them again with many. */
export const SEEDED: readonly string[] = [
  'test/features/runs/landing-plan.test.ts',
  'test/features/fleet/{addressing,call-faults,engine/plain-promises,failure-model,testing,user-model}.test.ts',
  'test/{runtime/proxy/clients,features/runs/forges/gitlab-polls}.test.ts',
  'test/core/host/cold-records.test.ts',
  'src/features/memory/core/{convergence,entries/fact-periods}.test.ts',
  'test/features/fleet/engine/{canary,explicit-identity,storm,storm-handlers}.test.ts',
  'test/features/memory/{consensus/simulation,model}.test.ts',
  'test/features/fleet/mesh/{members/simulation,sentences}.test.ts',
  'test/features/models/storm.test.ts',
  'test/features/runs/{apply-change,careless-resolver,conflict-properties,routing/properties}.test.ts',
  'test/features/runs/simulation/work.test.ts',
  'test/migrations/features/memory/stored-memories.test.ts',
  'test/operations/watch/invariants.test.ts',
  'test/core/governance/cedar.test.ts',
  'test/core/host/moves.test.ts',
  'test/core/protocol/{hostile-frames,verdicts}.test.ts',
  'test/runtime/simulation/reference-fleet/reference-fleet.test.ts',
];

/**
 * Unit tests that start processes. They run in forked workers, because a start from a vitest thread
 * takes several times as long.
 */
export const MACHINE: readonly string[] = [
  'src/runtime/embedded/**/*.test.ts',
  'src/shared/{agents,workspace}/**/*.test.ts',
  'src/{features,operations}/**/{io,goals}/**/*.test.ts',
];

/** Every test file below the working directory, sorted. */
export function listTestFiles(): string[] {
  return globSync('{src,test,examples}/**/*.test.ts', {
    exclude: ['test/fixtures/**', '**/node_modules'],
  }).toSorted();
}

/**
 * Whether `.ci/run full` runs the file. That includes quick files with a test that the gate
 * shortens or may skip.
 */
export function isInFullTier(file: string): boolean {
  if (isListed(file, INTEROP_ONLY)) return false;
  return (
    isListed(file, [...MEDIUM, ...SLOW, ...LONG, ...ISOLATED]) ||
    /\b(?:skipIf|runIf|tiered)\(/.test(readFileSync(file, 'utf8'))
  );
}

/**
 * Whether `.ci/run interop` runs the file. That includes files of which `full` runs only a part of
 * a matrix.
 */
export function isInInteropTier(file: string): boolean {
  return (
    isListed(file, INTEROP_ONLY) ||
    /^import .*\b(?:INTEROP|matrix)\b.*\/seeds\.ts';$/m.test(readFileSync(file, 'utf8'))
  );
}

function isListed(file: string, globs: readonly string[]): boolean {
  return globs.some((glob) => matchesGlob(file, glob));
}
