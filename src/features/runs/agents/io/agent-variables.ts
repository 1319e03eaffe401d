/**
 * Selects which of the user's environment variables an agent receives. Credentials are listed by
 * name in the agent's spec (`passEnv`), so their values are masked in all output. Settings such as
 * a proxy, region or model are not secret and are looked up at each start. A preset, Skein's
 * built-in configuration for an agent CLI, says which variables that CLI reads.
 */
import type { Preset } from './presets/preset-table.ts';

type Env = Readonly<Record<string, string | undefined>>;

const PROXY = ['HTTP_PROXY', 'HTTPS_PROXY', 'ALL_PROXY', 'NO_PROXY'].flatMap((name) => [
  name,
  name.toLowerCase(),
]);
const NETWORK = [
  ...PROXY,
  'NODE_USE_ENV_PROXY',
  'NODE_USE_SYSTEM_CA',
  'REQUESTS_CA_BUNDLE',
  'CURL_CA_BUNDLE',
  'DO_NOT_TRACK',
];

/**
 * Cloud credentials grant far more than model access, so they are passed only if the user selected
 * that cloud for the agent. `folder` is where the cloud's tools store a login, and `key` matches
 * the variables that make that folder unnecessary.
 */
const CLOUDS = {
  aws: {
    variables: ['AWS_*'],
    folder: '~/.aws',
    key: /^AWS_(?:ACCESS_KEY_ID|BEARER_TOKEN_BEDROCK|CONTAINER_CREDENTIALS_)/,
  },
  google: {
    variables: [
      'GOOGLE_APPLICATION_CREDENTIALS',
      'GOOGLE_CLOUD_*',
      'GCLOUD_PROJECT',
      'CLOUDSDK_CONFIG',
    ],
    folder: '~/.config/gcloud',
    key: /^GOOGLE_(?:API_KEY|CLOUD_ACCESS_TOKEN)$/,
  },
  azure: {
    variables: ['AZURE_*'],
    folder: '~/.azure',
    key: /^(?:ANTHROPIC_FOUNDRY_API_KEY|AZURE_CLIENT_SECRET)$/,
  },
} as const;

const CREDENTIAL =
  /_(?:KEY|KEY_ID|TOKEN|TOKEN_BEDROCK|SECRET|PASSWORD|PASSPHRASE|HEADERS|CONFIG_CONTENT|SET_ENV)$/;

/**
 * Returns the names for `passEnv`: the preset's API key variables, and every other credential of
 * its providers that is set.
 */
export function credentialNames(preset: Preset | undefined, env: Env): string[] {
  return [
    ...(preset?.keys ?? []),
    ...matchingVariableNames(preset, env).filter((name) => CREDENTIAL.test(name)),
  ];
}

/**
 * Returns the names of the non-secret variables that are set. They are passed to agents with
 * network access.
 */
export function settingNames(preset: Preset | undefined, env: Env): string[] {
  return matchingVariableNames(preset, env).filter((name) => !CREDENTIAL.test(name));
}

/**
 * Returns the cloud provider that `env` selects, or null. `selectedBy` is the selecting variable.
 * `folder` is the credentials folder, which the sandbox hides, or null if an environment variable
 * supplies the credentials.
 */
export function selectedCloud(
  preset: Preset,
  env: Env,
): { readonly selectedBy: string; readonly folder: string | null } | null {
  const [selectedBy, cloud] = enabledClouds(preset, env)[0] ?? [];
  if (selectedBy === undefined || cloud === undefined) return null;
  const hasKey = Object.keys(env).some((name) => cloud.key.test(name) && env[name] !== '');
  return { selectedBy, folder: hasKey ? null : cloud.folder };
}

/**
 * Returns the credentials folder of the cloud that an error message names, or those of all clouds
 * if it names none.
 */
export function cloudFolders(message: string): string[] {
  const all = Object.entries(CLOUDS);
  const named = all.filter(([name]) => message.toLowerCase().includes(name));
  return (named.length === 0 ? all : named).map(([, { folder }]) => folder);
}

/** Returns the clouds that `env` selects, each with the name of the variable that selects it. */
function enabledClouds(
  preset: Preset | undefined,
  env: Env,
): (readonly [string, (typeof CLOUDS)[keyof typeof CLOUDS]])[] {
  return Object.entries(preset?.clouds ?? {})
    .filter(([name]) => !/^(?:0|false|no|off|)$/i.test(env[name] ?? ''))
    .map(([name, cloud]) => [name, CLOUDS[cloud]]);
}

function matchingVariableNames(preset: Preset | undefined, env: Env): string[] {
  const patterns = [
    ...NETWORK,
    ...(preset?.variables ?? []),
    ...enabledClouds(preset, env).flatMap(([, { variables }]) => variables),
  ];
  const matches = (name: string, pattern: string): boolean =>
    pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern;
  return Object.keys(env)
    .filter((name) => env[name] !== undefined && patterns.some((pattern) => matches(name, pattern)))
    .toSorted();
}
