/**
 * The capability that owns each test file. `.ci/run full CAPABILITY` runs a capability's longer
 * tests.
 */
import { matchesGlob } from 'node:path';

/** The first capability with a matching pattern owns the file. Patterns leave out `.test.ts`. */
const PATTERNS = {
  watch: [
    '{src,test}/features/runs/forges/**',
    '{src,test}/operations/{watch,coding}/**',
    'test/operations/watch*',
    'test/cluster/{watch,coding}',
    'test/real/{console-pull-request,gitea,one-ticket,pull-requests,signed-commits,watch*}',
    'test/features/runs/pull-request*',
    'examples/watch/**',
  ],
  llm: [
    'src/platform/llm/**',
    '{src,test}/features/{fleet/llm,models}/**',
    'test/{chaos,manual}/model-servers',
    'test/real/{chat-page*,kv-admission,llama-slots,local-model-guide}',
    'examples/cost/**',
  ],
  memory: [
    'src/core/trust/**',
    '{src,test}/features/memory/**',
    'test/{chaos,cluster,manual}/memory*',
    'test/manual/{guides-memory,semantic-recall}',
    'test/real/{embeddings,local-models}',
    'examples/memory/**',
  ],
  mesh: [
    '{src,test}/features/shards/**',
    '{src,test}/features/fleet/{mesh,shards}/**',
    'test/{chaos,cluster,manual,features/fleet}/{mesh*,gather,shards}',
    'test/chaos/liars',
    'test/real/{member-*,python-member}',
    'test/manual/{coordinated-actions,guides-mesh,scatter-gather}',
    'examples/{incident,mesh,quorum-vote}/**',
  ],
  surfaces: [
    '{src,test}/surfaces/**',
    'test/{packed,public-api}/**',
    'test/cluster/console*',
    'test/real/site',
    'test/manual/guides-console',
    'test/manual/{cli,getting-started,http-api,readme}',
  ],
  cluster: [
    '{src,test}/runtime/{nats,postgres}/**',
    'test/{cluster,chaos/cluster}/**',
    'test/chaos/machines',
    'test/manual/multiple-machines',
    'test/real/prometheus',
    'test/real/kubernetes/**',
  ],
  fleet: [
    '{src,test}/features/{fleet,decide}/**',
    'test/chaos/{fleet-kill,flood}',
    'test/manual/{approvals,budgets,decide,external-agents,feature-flags,fleets,flows,guides-fleet,soak,testing}',
    'test/real/python',
    'examples/{support-desk,trading}/**',
  ],
  core: [
    '{src,test}/{core,runtime,platform,operations}/**',
    'test/features/simulate/**',
    'test/tools/**',
    'test/chaos/{alerts,backup,halt,linearizability,power-cut}',
    'test/manual/{audit*,backup,contracts,guides-ops,guides-control,halt,hosts,policy,retention,simulation}',
    'test/real/{confinement,object-storage}',
  ],
  runs: [
    '{src,test}/features/runs/**',
    'test/chaos/{interrupted,kill}',
    'test/manual/{check,guides-runs,reputation,run*,task-files}',
    'test/real/{acp,agent-memory,agents,attachments,draft,evidence,logins,logs,sandboxes,session,stop-hook}',
    'test/real/{build-caches,editable-installs,edited-tests,harmless-test-edits,hidden-breaks,install-dependencies,maven,scanner}',
    'test/real/{cmake,conflicts,cost-limits,gradle,python-environments,runner-coverage,same-test-file}',
    'test/real/{earlier-version,git,imitated-mac,javascript-runners,land,migrations,secrets,service-images,services,ssh-worker,applications-guide}',
    'test/real/{go-events,python-events,build-tools,own-loopback}',
    'examples/delegation/**',
  ],
} as const;

export type Capability = keyof typeof PATTERNS;
export const CAPABILITIES = Object.keys(PATTERNS) as readonly Capability[];

/**
 * The capability that owns a test file, given its path in the repository, or null if no pattern
 * matches.
 */
export function findOwner(file: string): Capability | null {
  // A migration's test belongs to the capability whose data it reads.
  const stem = file.replace(/\.test\.ts$/, '').replace(/^(src|test)\/migrations\//, '$1/');
  return (
    CAPABILITIES.find((capability) =>
      PATTERNS[capability].some((glob) => matchesGlob(stem, glob)),
    ) ?? null
  );
}
