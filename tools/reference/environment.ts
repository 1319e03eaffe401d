/**
 * `docs/reference/environment.md`. A test fails if the source names a `SKEIN_` variable that this
 * file does not.
 */
import { code, definition, list, page } from './markdown.ts';

interface Section {
  readonly title: string;
  readonly introduction?: string;
  /** Names separated by spaces, a description, and the default if there is one. */
  readonly variables: readonly (readonly [
    names: string,
    description: string,
    byDefault?: string,
  ])[];
}

/**
 * Not for users. `SKEIN_EXEC` marks the processes of one execution, so that the process supervisor
 * can find them all. The HTTP API sets `SKEIN_ON_BEHALF_OF` for a command that it runs on a
 * person's behalf, and the MCP and A2A servers set `SKEIN_FOR_CLIENT`.
 */
export const INTERNAL: readonly string[] = [
  'SKEIN_EVENTS',
  'SKEIN_EXEC',
  'SKEIN_FOR_CLIENT',
  'SKEIN_INSIDE_RUNNER',
  'SKEIN_ON_BEHALF_OF',
];

/** Read only to tell the user that they were removed. */
export const REMOVED: readonly string[] = ['SKEIN_REVIEWER_TESTS'];

export const SECTIONS: readonly Section[] = [
  {
    title: 'Run settings',
    introduction:
      'These take precedence over [`skein.yaml`](skein-yaml.md), and [flags](cli.md) over these.',
    variables: [
      ['SKEIN_AGENT', 'Like `--agent`'],
      [
        'SKEIN_MAX_MINUTES SKEIN_MAX_AGENTS SKEIN_MAX_ATTEMPTS SKEIN_MAX_COST SKEIN_MAX_COST_DAY',
        'Like the `--max-*` flags of [`skein run`](cli.md#skein-run)',
      ],
      [
        'SKEIN_AGENT_MEMORY',
        '`off` keeps coding agents from [sharing memory](../reference/memory.md#coding-agents)',
      ],
      ['SKEIN_FAIL_ON', 'Like `--fail-on`'],
      [
        'SKEIN_NOTIFY',
        'Shell command or webhook URL that is [told](../reference/review.md#get-notified) when a task needs you',
      ],
      ['SKEIN_PASS_ENV', 'Comma-separated names that add to `--pass-env`'],
      ['SKEIN_MODEL_BASE_URL', 'API URL of `model:` agents without a `baseUrl`', "the provider's"],
    ],
  },
  {
    title: 'Clusters',
    introduction:
      'Only the CLI reads these. See [cluster security](cluster-operations.md#security).',
    variables: [
      ['SKEIN_STORE SKEIN_NATS SKEIN_NODE', 'Like `--store`, `--nats` and `--node`'],
      ['SKEIN_REGION_STORES', 'Space-separated values of `--region-store`'],
      ['SKEIN_TRUST_RESTARTS', '`skein_trust_restarts` for store URLs without it', '`true`'],
      ['SKEIN_TLS_CA', "PEM file with the servers' certificate authorities", "the system's"],
      ['SKEIN_TLS_CERT SKEIN_TLS_KEY', "PEM files with this process's certificate and private key"],
      ['SKEIN_TRUST_DOMAIN', 'The SPIFFE trust domain that every node must belong to'],
      ['SKEIN_NATS_CREDS SKEIN_NATS_NKEY', 'A `.creds` file, or a file with an NKey seed'],
      ['SKEIN_JOIN_TOKEN', 'A token from `skein cluster token`'],
      [
        'SKEIN_KEY_SOURCE',
        'The master key for encryption at rest: `file:PATH`, `env:NAME` or `vault:MOUNT/NAME`',
      ],
      ['SKEIN_ENCRYPTION_KEY', 'The master key itself, if no source is set'],
      ['SKEIN_ENCRYPT', 'What is encrypted: `all` (default) or `fields`'],
    ],
  },
  {
    title: 'Forges and trackers',
    introduction:
      'Read by [`skein watch`](watch.md#tokens), and by `skein pr` if `skein.yaml` names a `forge`.',
    variables: [
      [
        'SKEIN_FORGE_TOKEN',
        "The forge's token",
        '`GITHUB_TOKEN`, `GH_TOKEN`, `GITLAB_TOKEN` or `GITEA_TOKEN`',
      ],
      [
        'SKEIN_FORGE_TOKEN_FILE',
        'A file with that token, read for each request. It takes precedence',
      ],
      [
        'SKEIN_GITHUB_APP_ID SKEIN_GITHUB_APP_KEY_FILE',
        "A GitHub App's App ID or Client ID, and its private key. They take precedence over a token",
      ],
      [
        'SKEIN_FORGE_URL',
        "The forge's web address. Needed for an SSH alias, a web port or sub-path that the remote's URL does not reveal, plain http, and a GitHub App or `GITLAB_TOKEN` on a self-managed server",
      ],
      [
        'SKEIN_FORGE_REPOSITORY',
        '`OWNER/NAME`, or the full path on GitLab',
        "from the remote's URL",
      ],
      ['LINEAR_API_KEY LINEAR_API_KEY_FILE', "Linear's API key or OAuth token, or a file with it"],
      ['SKEIN_LINEAR_URL', 'Another endpoint for Linear'],
    ],
  },
  {
    title: 'Keys and tokens',
    variables: [
      [
        'SKEIN_API_TOKEN',
        'Bearer token of the HTTP API, of at least 16 characters',
        '`api.token` in the state directory',
      ],
      ['SKEIN_PUBLIC_URL', 'Address in the URLs of `ctx.callback`', 'that of `skein up --listen`'],
      ['SKEIN_OIDC_CLIENT_SECRET', 'Client secret of the OIDC provider in `--access`'],
      ['SKEIN_OPERATOR_KEY', 'Path of the key that signs halts', "the repository's key"],
      ['SKEIN_BACKUP_KEY', 'Passphrase of `skein backup --keys` and `restore --keys`'],
      ['SKEIN_MEMORY_KEY', 'Passphrase that encrypts memory on disk'],
      ['SKEIN_MEMORY_NEW_KEY', 'The new passphrase for `skein memory rekey`'],
      ['SKEIN_A2A_TOKEN', 'Bearer token of `skein a2a`', 'random at each start'],
      ['<PROVIDER>_API_KEY', 'Key of a `model:` agent, unless `apiKeyEnv` names another variable'],
      ['SKEIN_MESH_SECRET', 'Signs the requests to [function members](mesh.md#function-members)'],
    ],
  },
  {
    title: 'Models',
    variables: [
      [
        'SKEIN_EMBEDDINGS_URL',
        'Base URL of an OpenAI-compatible embeddings API. It turns on semantic recall',
      ],
      ['SKEIN_EMBEDDINGS_MODEL SKEIN_EMBEDDINGS_KEY', 'The model and bearer token for that URL'],
      [
        'SKEIN_EMBEDDINGS_LOCAL',
        'A local model instead: `true`, a name on the model hub, or a folder',
      ],
      ['SKEIN_RERANKER', 'A local reranking model, in the same forms'],
      [
        'SKEIN_EMBEDDINGS_USD_PER_MILLION_TOKENS',
        "The price for a fleet's budget; 0 exempts the model",
      ],
      ['SKEIN_EMBEDDINGS_TIMEOUT_MS', "How long a recall waits for its query's embedding", '5000'],
      [
        'SKEIN_EMBEDDINGS_QUERY_PREFIX SKEIN_EMBEDDINGS_DOCUMENT_PREFIX',
        'Text that the model expects before a query or a memory',
      ],
      ['SKEIN_MESH_MODEL', 'Like `skein mesh --model`'],
    ],
  },
  {
    title: 'Directories and sandbox',
    variables: [
      [
        'SKEIN_HOME',
        'Like `--home`. Runs always use `.skein` in their repository',
        'the nearest `.skein`',
      ],
      ['SKEIN_ENV_FILE', 'Like `--env-file`; empty for none', '`.env`'],
      [
        'SKEIN_CACHE',
        'Directory for clones and cached check results',
        '`$XDG_CACHE_HOME/skein`, else `~/.cache/skein` (macOS: `~/Library/Caches/skein`). If that is below a hidden directory, clones go to `/var/tmp/skein-UID`. With a read-only `HOME`, everything goes to `/var/tmp/skein-cache-UID`',
      ],
      ['XDG_RUNTIME_DIR', 'Control sockets go in its subdirectory `skein`', '`$TMPDIR/skein-UID`'],
      [
        'SKEIN_SANDBOX_BACKEND',
        'Use only `unshare`, `bwrap` or (for tests) `sandbox-runtime` on Linux. `none` acts as a machine without a sandbox',
        'the first that works',
      ],
      ['SKEIN_KEEP_AWAKE', '`false` lets an idle Mac sleep during a run'],
      [
        'PATH',
        'Where agents and checks are found. Relative and `node_modules/.bin` entries are ignored',
      ],
    ],
  },
  {
    title: 'Proxies',
    introduction:
      "The CLI proxies its HTTP and WebSocket calls, including `fetch` in a fleet's code, but never loopback, PostgreSQL, NATS, Kafka or Redis. Git and agents get the same variables. If you use Skein as a library, set `NODE_USE_ENV_PROXY=1` (Node 22.21 or later).",
    variables: [
      [
        'http_proxy HTTP_PROXY',
        'An `http://` or `https://` proxy, with an optional percent-encoded `USER:PASSWORD@`. SOCKS is not supported. Lower-case names take precedence',
      ],
      ['https_proxy HTTPS_PROXY', 'The proxy for `https:` and `wss:`', 'the one above'],
      [
        'no_proxy NO_PROXY',
        'Comma-separated domains or addresses with an optional `:PORT`, CIDR blocks, or `*`, to reach directly. Both lists apply',
      ],
      [
        'NODE_EXTRA_CA_CERTS',
        'PEM file with further certificate authorities. Git uses `http.sslCAInfo` instead',
      ],
    ],
  },
  {
    title: 'Tracing',
    introduction: '[Tracing](monitoring.md#tracing) lists the other `OTEL_*` variables.',
    variables: [
      [
        'OTEL_EXPORTER_OTLP_ENDPOINT',
        'Where `skein up`, `run` and `resume` export traces over OTLP/HTTP',
      ],
      ['TRACEPARENT TRACESTATE', 'The W3C context that a run continues'],
    ],
  },
  {
    title: 'Terminal',
    variables: [
      ['SKEIN_OUTPUT', '`text` prints text instead of [JSON](json-output.md) when piped'],
      ['NO_COLOR FORCE_COLOR', 'Turn color off or on. `TERM=dumb` turns it off too'],
      ['SKEIN_ASCII', 'Any non-empty value selects ASCII symbols'],
      ['LC_ALL LC_CTYPE LANG', 'Symbols are Unicode if the first that is set names UTF-8'],
      ['USER', 'The name recorded for mesh answers and canary decisions'],
    ],
  },
  {
    title: 'Set for agents and checks',
    introduction:
      "Agents and checks receive only your `HOME`, `USER`, `SHELL`, `TERM`, locale, time zone, settings of language tools and certificates, and what you name with `--pass-env`. Preset agents also receive their [provider's variables](../guides/agents.md). Variables that inject code or redirect git, such as `NODE_OPTIONS`, `LD_PRELOAD` and `GIT_*`, are never passed. Skein sets these:",
    variables: [
      ['CI PYTHONDONTWRITEBYTECODE', '`1`'],
      ['GIT_TERMINAL_PROMPT', '`0`'],
      ['npm_config_update_notifier', '`false`'],
      ['PORT', 'A free TCP port'],
      ['PATH', "Yours, preceded by the clone's own tools"],
      [
        'TMPDIR TMP TEMP XDG_CACHE_HOME XDG_STATE_HOME npm_config_cache GOCACHE',
        'Private directories',
      ],
      ['SKEIN_RUN', 'The run number'],
    ],
  },
  {
    title: 'Set for agent commands',
    introduction:
      'The first eight are also placeholders of the [agent command](../guides/agents.md), such as `{task}`.',
    variables: [
      ['SKEIN_TASK', "The task's title and text"],
      ['SKEIN_PROMPT', 'The full prompt: task, claims, checks and earlier failures'],
      ['SKEIN_FILES', 'The claimed paths, one per line'],
      ['SKEIN_FAILURE', 'Why earlier attempts were rejected'],
      ['SKEIN_WORKSPACE', "Path of the agent's clone"],
      ['SKEIN_SCRATCH', 'A temporary directory outside the clone'],
      ['SKEIN_SESSION', 'The agent session that a retry continues, or empty'],
      ['SKEIN_USD', "The attempt's budget in USD, or empty"],
      ['SKEIN_TASK_FILE', 'Path of a JSON file with the whole task'],
      ['SKEIN_ATTACHMENTS', "A directory with the task's attachments, if it has any"],
      [
        'SKEIN_MCP_COMMAND',
        'Path of a stdio MCP server with the [memory tools](../reference/memory.md#coding-agents)',
      ],
      ['SKEIN_MCP_CONFIG', 'Path of a JSON file that names it under `mcpServers`'],
      ['SKEIN_MEMORY_SOCKET', 'The socket through which it and `skein memory` reach the run'],
    ],
  },
  {
    title: 'Set for the command agents of a fleet',
    introduction:
      "See [External agents](../reference/fleets.md#external-agents). `SKEIN_AGENT` is the agent's name there.",
    variables: [
      [
        'SKEIN_CONTRACT SKEIN_MESSAGE_ID SKEIN_CORRELATION_ID',
        "The message's type, id and correlation id",
      ],
      ['SKEIN_IDEMPOTENCY_KEY', 'The same for every attempt'],
      ['SKEIN_ATTEMPT', "The attempt's number, from 1"],
      ['TRACEPARENT TRACESTATE', 'The W3C context of a traced message'],
    ],
  },
  {
    title: 'Set for goal programs',
    introduction: 'See [Goals](../guides/goals.md).',
    variables: [
      ['SKEIN_PROBE_FILE SKEIN_JUDGE_FILE', "Path of a probe's or judge's JSON input"],
      ['SKEIN_SERVICE_<NAME>', "Path of the Unix socket of a goal's service"],
      ['SKEIN_SERVICE_TYPES', 'The same for the compiler of `--goal types`'],
    ],
  },
];

export function environmentPage(): string {
  return page('Environment variables', 'tools/reference/environment.ts', [
    'The variables that Skein reads, followed by those that it sets for the programs that it starts. None is required.',
    ...SECTIONS.flatMap(({ title, introduction, variables }) => [
      `## ${title}`,
      ...(introduction === undefined ? [] : [introduction]),
      list(
        variables.map(([names, text, byDefault]) =>
          definition(names.split(' ').map(code).join(', '), text, byDefault),
        ),
      ),
    ]),
  ]);
}
