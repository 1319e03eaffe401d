import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { modelServerPorts } from './model-servers.ts';
import { findPreset } from './presets/preset-table.ts';

function ports({ preset = '', argv = [], env = {}, files = {} }) {
  const home = temporaryDirectory('model-servers');
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    writeFileSync(join(home, name), text);
  }
  return modelServerPorts(
    { argv },
    findPreset(preset),
    { HOME: home, ...env },
    join(home, 'project'),
  );
}

it.each([
  [4000, { env: { ANTHROPIC_BASE_URL: 'http://localhost:4000' } }],
  [4000, { env: { OLLAMA_HOST: '0.0.0.0:4000' } }],
  [4000, { argv: ['model', '--base-url', 'http://[::1]:4000/v1'] }],
  [11_434, { preset: 'codex', argv: ['codex', 'exec', '--oss'] }],
  [11_434, { preset: 'aider', files: { '.aider.conf.yml': 'model: ollama_chat/qwen' } }],
  [
    4000,
    {
      preset: 'claude',
      files: { '.claude/settings.json': '{"env":{"HTTPS_PROXY":"http://ann:pw@127.0.0.1:4000"}}' },
    },
  ],
  [
    4000,
    {
      files: {
        '.codex/config.toml': "[model_providers.own]\r\nbase_url = 'http://localhost:4000/v1'",
      },
    },
  ],
  [
    4000,
    {
      preset: 'opencode',
      files: { 'project/opencode.json': '{ "baseURL": "http://localhost:4000/v1" }' },
    },
  ],
])('an agent reaches port %i for %j', (port, settings) => {
  expect(ports(settings)).toEqual([port]);
});

it.each([
  {
    env: {
      DATABASE_URL: 'postgres://localhost:5432',
      API_URL: 'http://localhost:8000',
      MAIL_URL: 'http://localhost:8025',
    },
  },
  { env: { OPENAI_BASE_URL: 'https://localhost.example.test:4000' } },
  { argv: ['psql', 'postgres://localhost:5432'] },
  { preset: 'codex', files: { '.codex/config.toml': '# base_url = "http://localhost:4000"' } },
  {
    preset: 'codex',
    files: { '.codex/config.toml': '[mcp_servers.db]\nurl = "http://localhost:4000"' },
  },
  { preset: 'claude', files: { '.codex/config.toml': 'base_url = "http://localhost:4000"' } },
])('an agent reaches no port for %j', (settings) => {
  expect(ports(settings)).toEqual([]);
});
