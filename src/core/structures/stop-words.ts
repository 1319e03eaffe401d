/** Stop words are indexed, but searched for only if the query has nothing else. */
const STOP_WORDS = new Set(
  `a about also am an and any are as at be been being but by can could did do does for from had happened has have he her hers him his
  how i if in into is it its me my of on or our please she should so some than that the their them then there these they this those to
  us was we were what when where which who whom whose why will with would you your
  der das dem den ein eine einen ist sind und von wie wo wer zu le la les un une est et du des el los las una que
  的 了 是 在 和 与 吗 呢 吧 啊 我 你 他 她 它 这 那 有 把 被 就 都 也 个 我们 什么 怎么 如何 为什么 哪里 哪个 在哪 什麼 怎麼 何
  から まで より など した して する ない れる いる ある あり まし でし この その これ それ どこ なに いつ なぜ だれ どう では には とは ので
  のは でも たい こと について ください ている
  무엇 어디 언제 누구 어떻게 왜 뭐 은 는 이 가 을 를 의 에 에서 로 으로 와 과 도`.split(/\s+/),
);

export function isStopWord(word: string): boolean {
  return STOP_WORDS.has(word);
}
