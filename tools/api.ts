/** `node tools/api.ts` rewrites docs/reference/api.md from the exports of src/index.ts and their TSDoc. */
import { writeFileSync } from 'node:fs';
import { apiPage } from './api/page.ts';

writeFileSync(
  'docs/reference/api.md',
  apiPage('src/index.ts', 'src/deprecated.ts', 'src/shards.ts', 'src/member.ts', 'src/features/decide/core/index.ts'),
);
