/**
 * The optional packages, by the capability that needs them. `env` is a variable to set for their
 * installation.
 */
export const EXTRAS: readonly {
  readonly gives: string;
  readonly packages: readonly string[];
  readonly env?: string;
}[] = [
  { gives: 'model: agents', packages: ['ai', '@ai-sdk/openai-compatible'] },
  { gives: 'skein/openai-agents', packages: ['@openai/agents'] },
  {
    gives: 'hosts on multiple machines',
    packages: ['@nats-io/jetstream', '@nats-io/transport-node'],
  },
  { gives: 'fleets on PostgreSQL', packages: ['pg'] },
  { gives: 'memory sync through Redis', packages: ['@redis/client'] },
  { gives: 'Kafka sources and sinks', packages: ['@platformatic/kafka'] },
  {
    gives: 'skein mcp and the memory tools of coding agents',
    packages: ['@modelcontextprotocol/server'],
  },
  { gives: 'skein a2a', packages: ['@a2a-js/sdk'] },
  { gives: 'tickets and pull requests on GitHub', packages: ['@octokit/rest'] },
  { gives: 'tickets and merge requests on GitLab', packages: ['@gitbeaker/core'] },
  { gives: 'tickets on Linear', packages: ['@linear/sdk'] },
  { gives: 'OIDC sign-in', packages: ['openid-client'] },
  { gives: 'passkeys', packages: ['@simplewebauthn/server'] },
  {
    gives: 'OpenTelemetry traces',
    packages: [
      'api',
      'context-async-hooks',
      'core',
      'exporter-trace-otlp-proto',
      'resources',
      'sdk-trace',
    ].map((name) => `@opentelemetry/${name}`),
  },
  { gives: '--goal codemod', packages: ['@ast-grep/napi'] },
  {
    gives: 'backups and checkpoints in S3',
    packages: ['@aws-sdk/client-s3', '@aws-sdk/lib-storage'],
  },
  {
    gives: 'local embedding and reranking models',
    packages: ['@huggingface/transformers'],
    env: 'ONNXRUNTIME_NODE_INSTALL=skip',
  },
  { gives: 'faster semantic recall', packages: ['sqlite-vec'] },
  { gives: 'faster signatures', packages: ['sodium-native'] },
];
