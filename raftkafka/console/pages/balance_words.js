// Translates the balancer's output into Korean. The controller reports in English, as `raftkafka balance` prints it. The table is strict
// JSON, keyed by the English phrase, and is model-translated. A phrase that is not in the table stays in English.

import { language } from "./texts.js";

const KOREAN = {
  "BROKER": "브로커",
  "RACK": "랙",
  "STATE": "상태",
  "LEADERS": "리더",
  "PREFERRED": "선호 리더",
  "REPLICAS": "복제본",
  "IN": "유입",
  "OUT": "유출",
  "REQ/S": "요청/초",
  "LOAD": "부하",
  "OF MEAN": "평균 대비",
  "AFTER": "이동 후",
  "PARTITION": "파티션",
  "LEADER": "리더",
  "ISR": "ISR",
  "SIZE": "크기",
  "COOLDOWN": "쿨다운",
  "MOVE": "이동",
  "REASON": "이유",
  "AGO": "경과 시간",
  "active": "활성",
  "fenced": "펜싱됨",
  "shutting_down": "종료 중",
  "leader {source} to {target}": "리더 {source} → {target}",
  "replica {source} to {target}": "복제본 {source} → {target}",
  "replica {source} to {target}, new replicas {replicas}": "복제본 {source} → {target}, 새 복제본 목록 {replicas}",
  "{count} {brokers} active, mean load {load}, strategy {strategy}": "활성 브로커는 {count}개, 평균 부하는 {load}, 전략은 {strategy}입니다",
  "some have not reported their load yet": "일부 브로커가 아직 부하를 보고하지 않았습니다",
  "the next round would make {count} {moves}": "다음 라운드에서 {count}건을 이동할 예정입니다",
  "{count} {moves} made": "{count}건을 이동했습니다",
  "nothing to move": "이동할 대상이 없습니다",
  "nothing was moved": "아무것도 이동하지 않았습니다",
  "result: {verdict}": "결과: {verdict}",
  "the busiest {count} of {all} partitions with traffic": "트래픽이 있는 파티션 {all}개 중 부하가 가장 큰 {count}개입니다",
  "{all} {partitions} with traffic": "트래픽이 있는 파티션은 {all}개입니다",
  "recent automatic moves": "최근의 자동 이동 내역입니다",
  "no broker's load is more than {share} % above the mean": "부하가 평균보다 {share} % 넘게 높은 브로커가 없습니다",
  "there is no other live broker": "실행 중인 다른 브로커가 없습니다",
  "the load is too small to matter": "부하가 너무 작아 분산할 필요가 없습니다",
  "more moves will follow in the next round": "나머지는 다음 라운드에서 이동합니다",
  "no preferred leader election is needed": "선호 리더 선출이 필요하지 않습니다",
  "these partitions can return to their preferred leaders": "이 파티션들은 선호 리더로 돌아갈 수 있습니다",
  "broker {hot} leads no partitions with traffic": "브로커 {hot}{이/가} 리더인 파티션에는 트래픽이 없습니다",
  "its load comes from follower replicas": "부하는 팔로워 복제본에서 발생합니다",
  "the busiest partition of broker {hot} is {name}, and coordinators do not move for load": "브로커 {hot}에서 부하가 가장 큰 파티션은 {name}이며, 코디네이터는 부하 때문에 이동하지 않습니다",
  "{name} alone is {share} % of the load of broker {hot}: split it into more partitions": "{name} 하나가 브로커 {hot} 부하의 {share} %를 차지합니다. 더 많은 파티션으로 나누세요",
  "no partition of broker {hot} has another in-sync replica that could be the leader": "브로커 {hot}의 파티션에는 리더가 될 수 있는 다른 동기화된 복제본이 없습니다",
  "the movable partitions of broker {hot} are in cooldown after a recent move": "브로커 {hot}에서 이동할 수 있는 파티션은 최근에 이동해 쿨다운 중입니다",
  "no leader move would significantly reduce the load of broker {hot}": "리더를 이동해도 브로커 {hot}의 부하가 크게 줄지 않습니다",
  "broker {source} has a load of {load}, {share} % above the mean": "브로커 {source}의 부하는 {load}{으로/로} 평균보다 {share} % 높습니다",
  "second half of a swap": "맞교환의 두 번째 이동입니다",
  "after the move it has {load} and broker {other} has {rest}": "이동 후 부하는 {load}, 브로커 {other}의 부하는 {rest}입니다",
  "broker {home} is the preferred leader and is in sync": "브로커 {home}{이/가} 선호 리더이고 동기화되어 있습니다",
  "broker {source} has a load of {load} and broker {target} has {rest}": "브로커 {source}의 부하는 {load}, 브로커 {target}의 부하는 {rest}입니다",
  "leading {partition} is {share} of it": "그중 {share}{은/는} {partition}의 리더 부하입니다",
  "following {partition} is {share} of it": "그중 {share}{은/는} {partition}의 팔로워 부하입니다",
  "afterwards {load} and {rest}": "이동 후 부하는 각각 {load}, {rest}입니다",
  "more moves may follow when this one completes": "이 이동이 끝나면 추가로 이동할 수 있습니다",
  "every partition of broker {hot} is moving, or may not move": "브로커 {hot}의 파티션은 모두 이동 중이거나 이동할 수 없습니다",
  "every other live broker already has all partitions of broker {hot}: add a broker": "실행 중인 다른 브로커가 모두 브로커 {hot}의 파티션을 이미 가지고 있습니다. 브로커를 추가하세요",
  "no replica move would significantly reduce the load of broker {hot}": "복제본을 이동해도 브로커 {hot}의 부하가 크게 줄지 않습니다",
  "{partition} is being copied to broker {target}": "{partition}{을/를} 브로커 {target}{으로/로} 복제하고 있습니다",
  "no replica is moved while broker {away} is down": "브로커 {away}{이/가} 종료된 동안에는 복제본을 이동하지 않습니다",
  "no replica is moved while an administrator's reassignment is in progress": "관리자의 파티션 재할당이 진행되는 동안에는 복제본을 이동하지 않습니다",
  "{topic} has replicas that an administrator has throttled": "{topic} 토픽에 관리자가 복제 속도를 제한한 복제본이 있습니다",
  "broker {target} has a replication throttle that an administrator has set": "브로커 {target}에 관리자가 설정한 복제 속도 제한이 있습니다",
  "no live broker accepts replicas": "실행 중인 브로커 가운데 복제본을 받을 수 있는 브로커가 없습니다",
  "every broker has {count} replicas": "모든 브로커에 복제본이 {count}개씩 있습니다",
  "broker {richest} has {most} replicas and broker {poorest} has {fewest}": "브로커 {richest}에는 복제본이 {most}개, 브로커 {poorest}에는 {fewest}개 있습니다",
  "no more can move because of racks or reassignments in progress": "랙(rack) 배치나 진행 중인 재할당 때문에 더 이동할 수 없습니다"
};

const PHRASES = Object.entries(KOREAN).map(([phrase, korean]) => [
  new RegExp(`^${phrase.replaceAll(/[.*+?^$()|[\]\\]/g, "\\$&").replaceAll(/\{(\w+)\}/g, "(?<$1>.+?)")}$`, "i"),
  korean,
]);

/** Translates a heading, a cell or a sentence of the balancer. A sentence is translated phrase by phrase. */
export function translate(text) {
  if (language !== "ko") return text;
  const translated = text.replace(/\.$/, "").split(/; |\. /).map(translatePhrase).join(". ");
  return /(니다|세요)$/.test(translated) ? `${translated}.` : translated;
}

function translatePhrase(text) {
  for (const [pattern, korean] of PHRASES) {
    const found = pattern.exec(text);
    if (!found) continue;
    const values = { ...found.groups };
    if (values.verdict) values.verdict = translatePhrase(values.verdict);
    return fill(korean, values);
  }
  return text;
}
