import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { secretsIn } from './classify.ts';

const found = (name: string, value: string) =>
  secretsIn([name], { [name]: value }).map((secret) => secret.value);

it.each([
  ['NODE_ENV', 'production'],
  ['AWS_REGION', 'eu-central-1'],
  ['ANTHROPIC_MODEL', 'claude-sonnet-4-5-20250929'],
  ['ANTHROPIC_BASE_URL', 'https://gateway.example.org:8443/v1?api-version=2025-01-01'],
  ['HTTPS_PROXY', 'http://proxy.example.org:3128'],
  ['GOOGLE_CLOUD_PROJECT', 'gen-lang-client-0123456789'],
  ['GOOGLE_APPLICATION_CREDENTIALS', tmpdir()],
  ['AWS_WEB_IDENTITY_TOKEN_FILE', '/var/run/absent/token'],
  ['CLAUDE_CODE_MAX_OUTPUT_TOKENS', '128000'],
  ['GITHUB_SHA', '0123456789abcdef0123456789abcdef01234567'],
  ['DATABASE_URL', 'postgres://postgres:postgres@localhost/test'],
  ['GIT_REMOTE', 'git@example.org:team/app.git'],
  ['OPENAI_API_KEY', 'ollama'],
  ['API_KEY', ''],
])('the environment variable %s=%s is not classified as a secret', (name, value) => {
  expect(found(name, value)).toEqual([]);
});

it.each([
  ['DUMMY_API_KEY', 'dummy-value\n', 'dummy-value'],
  ['PGPASSWORD', 'two words', 'two words'],
  ['stripeKey', 'not-random', 'not-random'],
  ['AWS_ACCESS_KEY_ID', 'dummyaccess', 'dummyaccess'],
  ['ANYTHING', 'dummy-0000-1111-2222', 'dummy-0000-1111-2222'],
  ['HTTPS_PROXY', 'http://me:p%40ssword@proxy.example.org:3128', 'p@ssword'],
  ['HTTPS_PROXY', 'me:dummypass@proxy.example.org:3128', 'dummypass'],
  ['REDIS_URL', 'redis://me:pw1@localhost', 'me:pw1@'],
  ['REMOTE_URL', 'https://dummy00001111222233@example.org/app', 'dummy00001111222233'],
  ['BASE_URL', 'https://example.org/v1?x=1&api_key=dummy-value', 'dummy-value'],
  ['CONNECTION', 'Server=db;User Id=sa;Password=dummy-value;', 'dummy-value'],
  ['ANTHROPIC_CUSTOM_HEADERS', 'Authorization: Bearer dummy-value', 'dummy-value'],
  ['ACCOUNT', '{"type": "service_account", "client_secret": "dummy-value"}', 'dummy-value'],
  [
    'DEPLOY_KEY',
    '-----BEGIN DUMMY-----\ndummy00001111222233\n-----END DUMMY-----',
    'dummy00001111222233',
  ],
])('the environment variable %s=%j is classified as a secret', (name, value, secret) => {
  expect(found(name, value)).toContain(secret);
});

it('treats only the password of a URL as a secret, so that its host can be shown', () => {
  expect(found('DATABASE_URL', 'postgres://app:dummy-value@db.example.org/app')).toEqual([
    'dummy-value',
  ]);
});
