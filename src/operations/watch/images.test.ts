import { expect, it } from 'vitest';
import { imageUrls } from './images.ts';

it.for([
  [
    '![a](https://x.test/a.png "title") and ![](/uploads/b.png){width=50%}',
    ['https://x.test/a.png', '/uploads/b.png'],
  ],
  ['![full][1] ![short]\n\n[1]: a.png\n[short]: <b c.png>', ['a.png', 'b%20c.png']],
  ['[![a](a.png)](big.png) [link](b.png) ![again](a.png) ![empty]()', ['a.png']],
  ['> - ![a](a(1).png)\r\n\r\n| x |\r\n|---|\r\n| ![b](b.png) |', ['a(1).png', 'b.png']],
  ['<img width="300" alt="a > src=no" src="a.png?x=1&amp;y=2" />', ['a.png?x=1&y=2']],
  ["text <IMG data-src=no SRC = 'a.png'> <img\nsrc=b.png> <image src=no>", ['a.png', 'b.png']],
  [
    '<details>\n<a title="<img src=no>"><img src="a.png"></a>\n\n![b](b.png)\n</details>',
    ['a.png', 'b.png'],
  ],
  ['`![a](no)` `<img src=no>` \\![a](no)\n\n```\n![a](no)\n```\n\n    <img src=no>', []],
  ['<!--\n![a](no)\n\n<img src=no>\n-->\n\nx <!-- ![a](no) --> ![a](a.png)', ['a.png']],
  ['<p><!-- <img src=no> --><img src=a.png><!--><img src=b.png></p>', ['a.png', 'b.png']],
  ['<div><!--\n\n![a](no)\n\n<div>--><img src=a.png>', ['a.png']],
  ['![![inner](no)](a.png)', ['a.png']],
] as const)('finds the URLs of the images that the Markdown %j displays', ([markdown, urls]) => {
  expect(imageUrls(markdown)).toEqual(urls);
});

it('finds every image of a long Markdown paragraph, wherever it is split for parsing', () => {
  const urls = Array.from({ length: 2000 }, (_, i) => `${'a'.repeat(i % 37)}${i}.png`);
  expect(
    imageUrls(
      urls.map((url, i) => (i % 2 === 0 ? `![a b](${url})` : `<img\nsrc=${url}>`)).join(' '),
    ),
  ).toEqual(urls);
  for (let length = 4090; length < 4100; length++) {
    for (const image of ['![a](a.png)', '<img src=a.png>']) {
      expect(imageUrls('x'.repeat(length) + image)).toEqual(['a.png']);
    }
  }
});

it('finds images in pathological Markdown on which the parser alone would take quadratic time', () => {
  expect(
    imageUrls(`${'- '.repeat(30_000)}![a](a.png)\n\n${'![a]('.repeat(3000)} ![b](b.png)`),
  ).toEqual(['a.png', 'b.png']);
});
