"""The texts of the fault plan exercise, in English and Korean. Korean particles never follow a placeholder, so none has to be computed."""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.base.rules import Rule
from raftkafka.teaching.lessons import Text

RULES: Mapping[Rule, Text] = {
    Rule.ACKS_ALL_WAITS: {
        "en": "The partition leader acknowledges a record as soon as it has appended it, without waiting for the followers.",
        "ko": "파티션 리더가 팔로워를 기다리지 않고, 레코드를 추가하자마자 확인 응답을 보냅니다.",
    },
    Rule.COUNT_WHOLE_ISR: {
        "en": "The partition leader commits and acknowledges a record when a majority of the ISR has it, instead of the whole ISR.",
        "ko": "파티션 리더가 ISR 전체가 아니라 과반수에만 복제된 레코드를 커밋하고 확인 응답을 보냅니다.",
    },
    Rule.ELECT_FROM_ISR: {
        "en": "The controller may elect any running replica as the partition leader, even one that is not in the ISR.",
        "ko": "컨트롤러가 ISR에 없는 복제본이라도 실행 중이기만 하면 파티션 리더로 선출할 수 있습니다.",
    },
}
"""The safety rules that a variant may disable, each with what the cluster then does."""

TEXTS: Mapping[str, Text] = {
    "task": {
        "en": """Write a fault plan that makes a flawed cluster lose an acknowledged record.

BACKGROUND

A partition is a log of records, and the position of a record is its offset. Three nodes (brokers) each keep a copy of it, called a \
replica. One replica, the partition leader, appends the records that a producer sends. The others, the followers, fetch them.

The ISR (in-sync replicas) is the list of the leader and the followers that keep up with it. With acks=all, the leader acknowledges a \
record, which tells the producer that it is safe, only when every ISR member has it. The leader acknowledges nothing while the ISR has \
fewer members than the config min.insync.replicas.

The controller is the node that detects failed brokers and removes them from the ISR. If the leader fails, the controller elects another \
ISR member. So a cluster without a flaw never elects a leader that lacks an acknowledged record.

YOUR TASK

The flaw (the safety rule {rule_name} is disabled): {flaw}

Your goal: the record at offset {offset} is acknowledged, and later the partition has a leader that lacks it. No earlier record may be \
lost. Without the flaw, the same plan must lose nothing.

Your cluster has the nodes n1 to n5, and {controller} is the controller. It needs three running nodes to elect a leader. The partition \
leader is {leader}, and the followers are {first} and {second}. If the leader fails, the controller prefers {first} to {second}.

A producer sends about three records per second with acks=all, and min.insync.replicas is 2. A message takes 5 ms. Without faults, the \
leader appends the previous record at {previous_ms} ms and offset {offset} at {appended_ms} ms. The run lasts {duration_ms} ms.

The controller notices a killed broker at once, and a paused or isolated one after 1.5 to 2 s. A follower that loses only \
its link to the leader stays in the ISR for about 2 to 3 s if an acknowledgement is waiting for it, and otherwise until the run ends.

Add up to {limit} faults at the end of this file. Each line has a start time, a duration in ms, and the fault:

    1200 ms +3000 kill n2             the process crashes at 1.2 s, and restarts 3 s later
    1200 ms +3000 power-off n2        the same, but data that is not yet on disk is lost
    1200 ms +3000 pause n2            the process stops, and then resumes
    1200 ms +3000 isolate n2          n2 can reach no other node, but the producer can reach it
    1200 ms +3000 cut n2 n3           n2 and n3 cannot reach each other
    1200 ms +3000 cut-one-way n2 n3   messages from n2 do not reach n3

Check your plan with `raftkafka lab check fault-plan.txt`. Keep the next line, because your variant depends on it.""",
        "ko": """결함이 있는 클러스터가 확인 응답을 보낸 레코드를 유실하도록 장애 계획을 작성하세요.

배경

파티션은 레코드의 로그이고, 레코드의 위치를 오프셋이라고 합니다. 노드(브로커) 세 개가 파티션의 복제본을 하나씩 보관합니다. 복제본 중 \
하나인 파티션 리더가 프로듀서가 보낸 레코드를 추가하고, 나머지 복제본인 팔로워가 그 레코드를 가져갑니다.

ISR(in-sync replicas)은 리더와, 리더를 잘 따라가는 팔로워의 목록입니다. acks=all이면 리더는 ISR의 모든 구성원이 레코드를 가진 뒤에야 \
그 레코드가 안전하다는 확인 응답을 프로듀서에게 보냅니다. ISR의 구성원이 min.insync.replicas 설정보다 적은 동안에는 확인 응답을 \
보내지 않습니다.

컨트롤러는 장애가 난 브로커를 감지해 ISR에서 제외하는 노드입니다. 리더에 장애가 나면 컨트롤러가 ISR의 다른 구성원을 리더로 선출합니다. \
그래서 결함이 없는 클러스터는 확인 응답을 받은 레코드가 하나라도 빠진 복제본을 리더로 선출하지 않습니다.

과제

결함({rule_name} 안전 규칙이 꺼져 있음): {flaw}

목표: 오프셋 {offset}의 레코드가 확인 응답을 받은 뒤에, 그 레코드가 없는 복제본이 파티션 리더가 되어야 합니다. 그보다 앞의 레코드는 \
유실되면 안 됩니다. 결함이 없을 때는 같은 계획으로 아무것도 유실되지 않아야 합니다.

클러스터에는 n1부터 n5까지의 노드가 있고, 컨트롤러는 {controller}입니다. 리더를 선출하려면 노드 3개가 실행 중이어야 합니다. 파티션 리더는 \
{leader}이고, 팔로워는 {first}, {second}입니다. 리더에 장애가 나면 컨트롤러는 {second}보다 {first} 노드를 먼저 선출합니다.

프로듀서는 acks=all로 초당 약 3개의 레코드를 보내고, min.insync.replicas는 2입니다. 메시지 전달에는 5 ms가 걸립니다. 장애가 없으면 리더는 \
직전 레코드를 {previous_ms} ms에, 오프셋 {offset}의 레코드를 {appended_ms} ms에 추가합니다. 실행 시간은 {duration_ms} ms입니다.

컨트롤러는 강제 종료된 브로커를 즉시 감지하고, 일시 정지되거나 격리된 브로커는 1.5~2초 뒤에 감지합니다. 리더와의 통신만 끊긴 \
팔로워는 확인 응답이 그 팔로워를 기다리고 있으면 약 2~3초 동안, 그렇지 않으면 실행이 끝날 때까지 ISR에 남습니다.

이 파일의 끝에 장애를 {limit}개까지 추가하세요. 각 줄에는 시작 시각, 지속 시간(ms), 장애를 씁니다.

    1200 ms +3000 kill n2             1.2초에 다운되고 3초 뒤에 재시작합니다
    1200 ms +3000 power-off n2        디스크에 쓰지 않은 데이터도 잃습니다
    1200 ms +3000 pause n2            프로세스가 멈췄다가 재개됩니다
    1200 ms +3000 isolate n2          n2가 프로듀서하고만 통신할 수 있습니다
    1200 ms +3000 cut n2 n3           n2와 n3이 서로 통신할 수 없습니다
    1200 ms +3000 cut-one-way n2 n3   n2의 메시지가 n3에 도착하지 않습니다

`raftkafka lab check fault-plan.txt`로 계획을 검사하세요. 문제는 다음 줄의 이름에 따라 정해지므로 그 줄을 바꾸지 마세요.""",
    },
    "title": {"en": "Fault plan of {student}", "ko": "{student}의 장애 계획"},
    "passed": {
        "en": "Passed: the acknowledged record at offset {offset} is lost at {lost_ms} ms, when the partition has a leader that lacks it. "
        "With the rule {rule_name} enabled, nothing is lost.",
        "ko": "통과: 확인 응답을 받은 오프셋 {offset}의 레코드가 {lost_ms} ms에 유실됩니다. 이때의 파티션 리더에게 그 레코드가 없습니다. "
        "{rule_name} 규칙을 켜면 아무것도 유실되지 않습니다.",
    },
    "nothing lost": {
        "en": "No acknowledged record is lost. Offset {offset} must be acknowledged while a replica lacks it, and that replica must become "
        "the leader before it catches up.",
        "ko": "확인 응답을 받은 레코드가 유실되지 않았습니다. 어떤 복제본에 오프셋 {offset}의 레코드가 없을 때 확인 응답이 나가야 하고, "
        "그 복제본이 따라잡기 전에 리더가 되어야 합니다.",
    },
    "other record": {
        "en": "The first lost record has offset {first}, but your variant requires offset {offset}. Change the time of the first fault.",
        "ko": "처음 유실된 레코드의 오프셋은 {first}입니다. 이 문제에서는 {offset}이어야 합니다. 첫 장애의 시각을 바꾸세요.",
    },
    "lost anyway": {
        "en": "The plan loses records even with the rule {rule_name}, so it does not show the flaw. Use milder faults.",
        "ko": "{rule_name} 규칙을 켜도 레코드가 유실되므로 이 계획은 결함을 보여 주지 못합니다. 더 약한 장애를 사용하세요.",
    },
    "bad name": {
        "en": "A student's name must have 1 to {limit} printable characters.",
        "ko": "학생 이름은 출력 가능한 문자 1자 이상 {limit}자 이하여야 합니다.",
    },
    "no student": {
        "en": "The file must have exactly one line 'student NAME'. Create it with `raftkafka lab start fault-plan --student NAME`.",
        "ko": "'student 이름' 줄이 하나만 있어야 합니다. `raftkafka lab start fault-plan --student 이름`으로 파일을 만드세요.",
    },
    "other student": {
        "en": "The file holds the variant of {named!r}, but it was submitted by {student!r}.",
        "ko": "이 파일은 {named!r} 학생의 문제인데 {student!r} 학생이 제출했습니다.",
    },
    "too long": {"en": "The file is longer than {limit} characters.", "ko": "파일이 {limit}자보다 깁니다."},
    "too many": {
        "en": "The plan has {count} faults, but the limit is {limit}.",
        "ko": "장애가 {count}개입니다. {limit}개까지만 쓸 수 있습니다.",
    },
    "bad fault": {
        "en": "Line {line} is not an allowed fault. Write a line like '1200 ms +3000 kill n2', with one of these faults: {kinds}.",
        "ko": "{line}번째 줄은 허용되는 장애가 아닙니다. '1200 ms +3000 kill n2'와 같은 형식으로 다음 장애 중 하나를 쓰세요: {kinds}.",
    },
    "bad node": {
        "en": "Line {line} names an unknown node, or the same node twice. The nodes are n1 to n5.",
        "ko": "{line}번째 줄에 없는 노드가 있거나 같은 노드가 두 번 있습니다. 노드는 n1부터 n5까지입니다.",
    },
    "bad time": {
        "en": "The fault in line {line} must start between 0 and {limit} ms, and its duration must not be negative.",
        "ko": "{line}번째 줄의 장애는 0 ms와 {limit} ms 사이에 시작해야 하고, 지속 시간은 음수일 수 없습니다.",
    },
}
