import { rmSync, statSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { blobPath, fileBlobs } from '../../../runtime/embedded/blobs.ts';
import { damagedBlobs } from './stored-blobs.ts';

it('names blobs that were changed or removed, also those that only a verdict refers to', async () => {
  const directory = temporaryDirectory('blobs');
  const blobs = fileBlobs(directory);
  const [patch, output] = [await blobs.put('a diff'), await blobs.put('test output')];
  const blob = await blobs.put(JSON.stringify([{ check: 'npm test', output }]));
  const referrers = [
    ['task a', { attempts: [{ patch }] }],
    ['the baseline', { baseline: { blob } }],
  ] as const;
  const [diffFile, outputFile] = [
    blobPath(directory, patch.sha256),
    blobPath(directory, output.sha256),
  ];
  expect(damagedBlobs(directory, referrers)).toEqual([]);
  expect(statSync(diffFile).mode & 0o077).toBe(0);
  writeFileSync(diffFile, 'a DIFF');
  rmSync(outputFile);
  expect(damagedBlobs(directory, referrers)).toEqual([
    `a stored diff of task a was changed: ${diffFile}`,
    `a stored output of the baseline is missing: ${outputFile}`,
  ]);
});
