// What the balancer says, in the page's language. The controller speaks English, as `raftkafka balance` prints it; here are its phrases, in
// strict JSON, and what is not among them stays as it is.

import { language } from "./texts.js";

const KOREAN = {
  "BROKER": "브로커",
  "RACK": "랙",
  "STATE": "상태",
  "LEADERS": "리더",
  "PREFERRED": "선호 리더",
  "REPLICAS": "복제본",
  "IN": "들어옴",
  "OUT": "나감",
  "REQ/S": "요청/초",
  "LOAD": "부하",
  "OF MEAN": "평균 대비",
  "AFTER": "이후",
  "PARTITION": "파티션",
  "LEADER": "리더",
  "ISR": "ISR",
  "SIZE": "크기",
  "COOLDOWN": "쿨다운",
  "MOVE": "이동",
  "REASON": "이유",
  "AGO": "지난 시간",
  "active": "활성",
  "leader {source} to {target}": "리더 {source} → {target}",
  "replica {source} to {target}": "복제본 {source} → {target}",
  "replica {source} to {target}, new replicas {replicas}": "복제본 {source} → {target}, 이후 {replicas}",
  "{count} {brokers} active, mean load {load}, strategy {strategy}": "활성 브로커 {count}개, 평균 부하 {load}, 전략 {strategy}",
  "some have not reported their load yet": "일부 브로커가 아직 부하를 보고하지 않음",
  "the next round would make {count} {moves}": "다음 차례에 {count}번 옮길 예정",
  "{count} {moves} made": "{count}번 옮김",
  "nothing to move": "옮길 것 없음",
  "nothing was moved": "옮긴 것 없음",
  "result: {verdict}": "결과: {verdict}",
  "the busiest {count} of {all} partitions with traffic": "트래픽이 있는 파티션 {all}개 중 가장 바쁜 {count}개",
  "{all} {partitions} with traffic": "트래픽이 있는 파티션 {all}개",
  "recent automatic moves": "최근 자동 이동",
  "no broker's load is more than {share} % above the mean": "평균보다 {share} % 넘게 맡은 브로커 없음",
  "there is no other live broker": "살아 있는 다른 브로커가 없음",
  "the load is too small to matter": "부하가 적어 옮길 까닭이 없음",
  "more moves will follow in the next round": "나머지는 다음 차례에",
  "no preferred leader election is needed": "파티션마다 첫 복제본이 이끎",
  "these partitions can return to their preferred leaders": "이들의 첫 복제본이 다시 이끌 수 있음",
  "broker {hot} leads no partitions with traffic": "브로커 {hot}은(는) 이끄는 것이 없음",
  "its load comes from follower replicas": "맡은 것은 팔로워뿐임",
  "{name} alone is {share} % of the load of broker {hot}: split it into more partitions": "{name} 하나가 브로커 {hot} 부하의 {share} %임: 파티션을 더 나누세요",
  "no partition of broker {hot} has another in-sync replica that could be the leader": "브로커 {hot}의 파티션을 대신 이끌 동기화된 복제본이 없음",
  "the movable partitions of broker {hot} are in cooldown after a recent move": "브로커 {hot}에서 옮길 만한 것은 방금 옮겼음",
  "no leader move would significantly reduce the load of broker {hot}": "리더를 옮겨도 브로커 {hot}의 부하가 눈에 띄게 줄지 않음",
  "broker {source} has a load of {load}, {share} % above the mean": "브로커 {source}의 부하 {load}, 평균보다 {share} % 많음",
  "second half of a swap": "맞바꿈",
  "after the move it has {load} and broker {other} has {rest}": "옮긴 뒤 {load}, 브로커 {other}은(는) {rest}",
  "broker {home} is the preferred leader and is in sync": "브로커 {home}이(가) 첫 복제본이고 동기화됨",
  "broker {source} has a load of {load} and broker {target} has {rest}": "브로커 {source}의 부하 {load}, 브로커 {target} {rest}",
  "leading {partition} is {share} of it": "그중 {share}은(는) {partition}의 리더 몫",
  "following {partition} is {share} of it": "그중 {share}은(는) {partition}의 팔로워 몫",
  "afterwards {load} and {rest}": "옮긴 뒤 {load}, {rest}",
  "more moves may follow when this one completes": "이것이 끝나면 더",
  "every partition of broker {hot} is moving, or may not move": "브로커 {hot}의 파티션은 모두 옮기는 중이거나 옮길 수 없음",
  "every other live broker already has all partitions of broker {hot}: add a broker": "브로커 {hot}이(가) 맡은 것은 다른 브로커에도 모두 복제본이 있음: 브로커를 더하면 나아짐",
  "no replica move would significantly reduce the load of broker {hot}": "복제본을 옮겨도 브로커 {hot}의 부하가 눈에 띄게 줄지 않음",
  "{partition} is being copied to broker {target}": "{partition}을(를) 브로커 {target}(으)로 복사하는 중",
  "no replica is moved while broker {away} is down": "브로커 {away}이(가) 없는 동안에는 복제본을 옮기지 않음",
  "no replica is moved while an administrator's reassignment is in progress": "관리자의 재배치가 끝날 때까지 복제본을 옮기지 않음",
  "{topic} has replicas that an administrator has throttled": "{topic}에 관리자가 속도를 제한한 복제본이 있음",
  "broker {target} has a replication throttle that an administrator has set": "브로커 {target}에 관리자가 정한 복제 속도 제한이 있음",
  "no live broker accepts replicas": "복제본을 받을 살아 있는 브로커가 없음",
  "every broker has {count} replicas": "브로커마다 복제본 {count}개",
  "broker {richest} has {most} replicas and broker {poorest} has {fewest}": "브로커 {richest}에 복제본 {most}개, 브로커 {poorest}에 {fewest}개",
  "no more can move because of racks or reassignments in progress": "랙이나 진행 중인 이동 때문에 더는 옮길 수 없음"
};

const PHRASES = Object.entries(KOREAN).map(([phrase, korean]) => [
  new RegExp(`^${phrase.replaceAll(/[.*+?^$()|[\]\\]/g, "\\$&").replaceAll(/\{(\w+)\}/g, "(?<$1>.+?)")}$`, "i"),
  korean,
]);

/** A heading, a cell or a sentence of the balancer; a sentence phrase by phrase. */
export function inWords(text) {
  if (language !== "ko") return text;
  return text.replace(/\.$/, "").split(/(; |\. )/).map(phraseInWords).join("");
}

function phraseInWords(text) {
  for (const [pattern, korean] of PHRASES) {
    const found = pattern.exec(text);
    if (found) return korean.replaceAll(/\{(\w+)\}/g, (_, name) => (name === "verdict" ? phraseInWords(found.groups[name]) : found.groups[name]));
  }
  return text;
}
