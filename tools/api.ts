/**
 * `node tools/api.ts` rewrites docs/reference/api.md from the exports of src/entry/index.ts and
 * their TSDoc.
 */
import { writeFileSync } from 'node:fs';
import { apiPage } from './api/page.ts';

writeFileSync(
  'docs/reference/api.md',
  apiPage(
    'src/entry/index.ts',
    'src/entry/shards.ts',
    'src/entry/member.ts',
    'src/features/decide/core/index.ts',
  ),
);
