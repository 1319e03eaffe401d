import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { credentialPaths } from '../../../workspace/io/environment/credentials.ts';
import { outputTraits } from '../output-formats.ts';
import { resolveStatePath } from '../state-folders.ts';
import { PRESETS } from './preset-table.ts';

test.for(PRESETS)(
  'the $name preset has its own output format, and a session log reader exactly if it writes a session log',
  ({ usage, output, journal }) => {
    expect(outputTraits(usage)).toBe(output);
    expect(output.journalReader === null).toBe(journal === undefined);
  },
);

const loginFolders = PRESETS.flatMap(({ state }) => state).filter(
  ({ login }) => login !== undefined,
);

test.for(loginFolders)(
  'the login in $paths is among the credentials that the sandbox hides',
  (folder) => {
    const env = { HOME: temporaryDirectory('preset') };
    const directory = resolveStatePath(folder, env);
    const login = join(directory, folder.login);
    mkdirSync(directory, { recursive: true });
    writeFileSync(login, '');
    expect(credentialPaths(env, null).some((path) => `${login}/`.startsWith(`${path}/`))).toBe(
      true,
    );
  },
);
