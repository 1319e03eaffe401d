import { expect, it } from 'vitest';
import { installCommand } from './install-command.ts';

it.each([
  ['/opt/my node/lib/node_modules/skein', "npm install --global --prefix '/opt/my node' ai@7"],
  ['/opt/tools/node_modules/skein', 'npm install --prefix /opt/tools ai@7'],
  [
    '/opt/pnpm/global/5/node_modules/.pnpm/skein@1/node_modules/skein',
    'pnpm add --dir /opt/pnpm/global/5 ai@7',
  ],
  ['/src/skein', 'npm install --no-save --prefix /src/skein ai@7'],
  ['/src/shop/node_modules/skein', 'npm install ai@7'],
])('installs beside the Skein in %s', (root, command) => {
  expect(installCommand(['ai@7'], root, '/src/shop')).toBe(command);
});
