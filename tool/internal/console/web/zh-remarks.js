/**
 * The remarks of brokers and the errors of libraries, in Chinese. The keys are message ids, and the only ones that are also
 * matched against a text that comes without an id, as from RocketMQ. They have the form of those in zh-server.js.
 * "matched only" marks a key that is no id in this release.
 * @type {Record<string, string>}
 */
export default {
  // Remarks that are also ids of the console's server
  "{}: {}": '{}：{}',
  "{}; {}": '{}；{}',
  "broker {}": 'Broker {}',
  "topic {}": '主题 {}',
  "group {}": '消费组 {}',
  "user {}": '用户 {}',
  "topic {} does not exist{}": '主题 {} 不存在{}',
  "group {} does not exist{}": '消费组 {} 不存在{}',
  "mirror {} does not exist{}": '镜像 {} 不存在{}',
  "{}={}: want true or false": '{}={}：应为 true 或 false',
  "{}={}: want a whole number": '{}={}：应为整数',
  "limit {} is not in [1, {}]": '数量 {} 不在 [1, {}] 之内',
  "topic {}: {}": '主题 {}：{}',
  "topic {} belongs to the broker": '主题 {} 是 Broker 的系统主题',
  "group {}: {}": '消费组 {}：{}',
  "line {}: {}": '第 {} 行：{}',
  "mirror {} is paused": '镜像 {} 已暂停',
  "user {}: {}": '用户 {}：{}',
  "an expression or a text has at most {} bytes": '表达式或文本最多 {} 字节',
  "name server {}": 'NameServer {}',
  "{} {} does not exist{}": '{} {} 不存在{}',
  "the {} is missing": '缺少 {}',
  "{} has no master": '{} 没有主节点',
  "set {}={}": '设置 {}={}',
  "filter: {}": '过滤器：{}',
  "{}, not {}": '{}，而不是 {}',

  // Settings, connections and files
  "{}={}: {} is not an hour from 00 to 23": '{}={}：{} 不是 00 到 23 之间的小时', // matched only
  "{}={}: {} is not an hour; separate hours with a semicolon": '{}={}：{} 不是小时；多个小时请用分号分隔', // matched only
  "{}={}: {} is not a number with one of the units s, m, h, d": '{}={}：{} 应为数字加单位 s、m、h 或 d', // matched only
  "{}={}: {} is not host:port": '{}={}：{} 的格式应为 host:port', // matched only
  "{}={}: {} is not host:port; in a list, separate addresses with a semicolon (;)": '{}={}：{} 的格式应为 host:port；多个地址请用分号（;）分隔', // matched only
  "{}={}: {} has no port from 1 to 65535": '{}={}：{} 缺少 1 到 65535 之间的端口', // matched only
  "client: connect to {}: dial tcp {}: connect: connection refused": '{0} 拒绝连接', // matched only
  "client: connection closed: read from {}: {}": '与 {} 的连接已断开：{}', // matched only
  "{} answered {} ({}): {}": '{} 返回 {}（{}）：{}',
  "{} answered {} ({})": '{} 返回 {}（{}）', // matched only
  "{}; line {} has a tab; indent with spaces": '{}；第 {} 行有制表符，请用空格缩进', // matched only
  "{}; line {} has a no-break space (U+00A0); use plain spaces": '{}；第 {} 行有不换行空格（U+00A0），请用普通空格', // matched only
  "{}; line {} has the blank {}; use plain spaces": '{}；第 {} 行有空白字符 {}，请用普通空格', // matched only
  "{}; line {} has a full-width colon (U+FF1A); use a plain one": '{}；第 {} 行有全角冒号，请用半角冒号', // matched only
  "a failover can lose acknowledged messages, because sends do not wait for the replicas that can be elected": '发送不等待可被选为主节点的副本，故障切换可能丢失已确认的消息',
  "set haAckRule=majority and totalReplicas, or allAckInSyncStateSet=true": '请设置 haAckRule=majority 和 totalReplicas，或设置 allAckInSyncStateSet=true',
  "json: unknown field {}": '未知的字段 {}', // matched only
  "expected AND, OR or the end": '应为 AND、OR 或结尾',

  // What brokers answer
  "; did you mean {}?": '；是否应为 {}？',
  "did you mean {}?": '是否应为 {}？', // matched only
  "The specified topic is blank.": '主题名称为空。',
  "The specified group is blank.": '消费组名称为空。',
  "The specified topic: {}, contains illegal characters, allowing only {}": '主题名称 {} 含有非法字符，只允许 {}', // matched only
  "The specified group: {}, contains illegal characters, allowing only {}": '消费组名称 {} 含有非法字符，只允许 {}', // matched only
  "The specified topic: {}, is longer than topic max length: {}": '主题名称 {} 超过 {} 个字符', // matched only
  "The specified group: {}, is longer than group max length: {}": '消费组名称 {} 超过 {} 个字符', // matched only
  "{}: invalid configuration: {}": '{}：配置无效：{}', // matched only
  "topic: invalid configuration: {}": '配置无效：{}',
  "topic {}: topic: invalid configuration: {}": '主题 {}：{}', // matched only
  "group {}: group: invalid configuration: {}": '消费组 {}：{}', // matched only
  "unsupported key: {}": '不支持的属性：{}',
  "attempt to update an unchangeable attribute. key: {}": '属性 {} 不能修改',
  "attribute {} is {}: {}": '属性 {} 的值为 {}：{}',
  "value of attribute {} is not in set {}: {}": '属性 {0} 的值 {2} 不在 {1} 之中',
  "{} is {}; want hours from 1 to {}, or -1 for the broker's default": '{} 的值为 {}；应为 1 到 {} 小时，或用 -1 表示 Broker 的默认值',
  "want one of {}": '应为以下之一：{}',
  "want a number from {} to {}, or {}": '应为 {} 到 {} 之间的数，或 {}', // matched only
  "want a number from {} to {}": '应为 {} 到 {} 之间的数',
  "want a whole number from {} to {}": '应为 {} 到 {} 之间的整数', // matched only
  "want text without control characters": '不能含有控制字符',
  "unknown key": '未知的配置项',
  "Can not update config in black list. {}": '只能在配置文件中修改：{}',
  "{} has no effect: {}": '{} 没有作用：{}',
  "after a restart: {}": '重启后生效：{}',
  "not kept over a restart, because {}: {}": '重启后不会保留（{}）：{}',
  "the change is in force but could not be saved: {}": '更改已生效，但未能保存：{}',
  "the change is saved but not fully in force: {}": '更改已保存，但未完全生效：{}',
  "User:{} has no permission to access {} from {}, {}.": '用户 {0} 无权从 {2} 访问 {1}（{3}）。',
  "{} is not mirrored: {}": '未镜像 {}：{}',
  "a {} topic cannot be mirrored; choose the others with --topics": '不能镜像 {} 主题；请只选择其他主题', // matched only
  "the mirrors would form a cycle: the source's mirror {} copies it from here; delete that first": '镜像将形成环路：源集群的镜像 {} 正从此处复制它；请先删除该镜像',
  "the mirror would form a cycle: its source is this broker": '镜像将形成环路：源就是此 Broker',
  "the mirror would form a cycle: its source is this cluster": '镜像将形成环路：源就是此集群',
  "the mirror {} copies it already": '镜像 {} 已在复制它',
  "queue {} ends at {} here, and the source no longer has that message to compare; {}": '此处的队列 {} 止于 {}，而源集群已没有该消息可供比较；{}',
  "queue {} ends at {} here, and this broker no longer has that message to compare; {}": '此处的队列 {} 止于 {}，而本 Broker 已没有该消息可供比较；{}',
  "queue {} has hidden messages here, too far before the source's; delete the topic here": '此处的队列 {} 有隐藏的消息，且与源集群的消息相距过远；请删除此处的主题',
  "--accept-diverged could leave out popped messages, which take over {} to read; pass --pop-hold 0s if none is open, or delete the topic here": '--accept-diverged 可能漏掉已取出的消息，读取它们需要超过 {}；若均已确认，请传入 --pop-hold 0s，或删除此处的主题',
  "the group {} reads it only here, and would miss the source's messages; delete the topic or the group here": '消费组 {} 只在此处读取它，会漏掉源集群的消息；请删除此处的主题或该消费组',
  "--accept-diverged could leave out popped messages that are still open ({}); delete the topic here, or pass --pop-hold 0s only if no group uses POP or gRPC": '--accept-diverged 可能漏掉已取出但尚未确认的消息（{}）；请删除此处的主题，或仅在没有消费组使用 POP 或 gRPC 时传入 --pop-hold 0s',
  "it already has other messages here, in queue {}": '此处的队列 {} 已有其他消息',
  "it already has other messages here: queue {} ends at {}, and the source has not the same message there; {}": '此处已有其他消息：队列 {} 止于 {}，而源集群在该处的消息不同；{}',
  "delete the topic here, or see --accept-diverged": '请删除此处的主题，或参见 --accept-diverged',
  "the source's name servers: {}": '源集群的 NameServer：{}',
  "the source has no master of {}": '源集群没有 {} 的主节点',
  "a right is missing: {}": '缺少权限：{}', // matched only
  "this mirror leaves the {} at the source ({}): {}": '此镜像不复制源集群的 {1} 个{0}：{2}',
  "static topics": '静态主题',
  "lite topics": '轻量主题', // matched only
  "topics outside --topics": '未选择的主题',
  "the source may have light queues (enableLmq); they and their offsets are not mirrored": '源集群可能有轻量队列（enableLmq）；它们及其位点不会被镜像', // matched only
  "the source may have light queues (enableLmq); except for lite topics, they and their offsets are not mirrored": '源集群可能有轻量队列（enableLmq）；除轻量主题外，它们及其位点不会被镜像',
  "the source has lost messages that were copied: it ends at {}, and the copy at {}": '源集群丢失了已复制的消息：它止于 {}，而副本止于 {}',
  "the source has replaced messages that were copied: it has another one at offset {}": '源集群替换了已复制的消息：位点 {} 处是另一条消息',
  "the source has deleted the messages from {} to {} before they were copied": '位点 {} 到 {} 的消息在复制之前已被源集群删除',
  "the source had no message at {} offsets of topic {}; the log says where": '源集群的主题 {1} 有 {0} 个位点没有消息；具体位置见日志',

  // Conditions
  "expected {}, found {}": '应为 {}，实际为 {}',
  "expected AND, OR or the end, found {}": '应为 AND、OR 或结尾，实际为 {}', // matched only
  "expected a value or a property, found {}": '应为值或属性，实际为 {}',
  "expected BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH after NOT, found {}": 'NOT 之后应为 BETWEEN、IN、CONTAINS、STARTSWITH 或 ENDSWITH，实际为 {}',
  "expected a JSON path such as {}, found {}": '应为 {} 这样的 JSON 路径，实际为 {}',
  "expected a property before IN": 'IN 之前应为属性',
  "expected a condition, found a value": '应为条件，实际为值',
  "unexpected {}": '不应出现 {}',
  "a string": '字符串',
  "an integer": '整数',
  "a float": '浮点数',
  "a property": '属性',
  "the end of the expression": '表达式的结尾',
  "string {} is not closed": '字符串 {} 缺少结束引号',
  "more than {} calls of JSON_VALUE": 'JSON_VALUE 的调用超过 {} 次',
  "nested deeper than {}": '嵌套超过 {} 层',
  "chained deeper than {}": '连续运算超过 {} 层',
  "integer {} is above {}": '整数 {} 大于 {}',
  "float {} is above {}": '浮点数 {} 大于 {}',
  "float {} is 0 or too close to it; write an integer": '浮点数 {} 为 0 或过于接近 0；请写成整数',
  "NULL cannot be compared with {}, use IS NULL": 'NULL 不能用 {} 比较，请使用 IS NULL',
  "a boolean cannot be compared with a literal of another type": '布尔值不能与其他类型的字面量比较',
  "the lower bound of BETWEEN is above the upper one": 'BETWEEN 的下界大于上界',
  "a condition cannot be an operand of {}": '条件不能作为 {} 的操作数',
  "only numbers and properties can be operands of {}": '只有数字和属性可以作为 {} 的操作数',

  // Denials, and what brokers say of users and policies
  "check signature failed for User:{}: the secret is wrong, or the user is not found or disabled.": '用户 {} 的签名校验失败：密码错误，或用户不存在、已禁用。',
  "No accessKey is configured": '未配置 accessKey',
  "username cannot be null.": '缺少用户名。',
  "the credentials are missing or revoked": '凭据缺失或已撤销',
  "no matched policies": '没有匹配的策略',
  "the decision is deny": '被策略拒绝',
  "wildcards do not cover this system topic": '通配符不涵盖此系统主题',
  "any resource of this request": '此请求的任何资源',
  "the request names no known resource": '请求未指定已知的资源',
  "only super users may write to this system topic": '只有超级用户可以写入此系统主题',
  "only super users may read the raw log": '只有超级用户可以读取原始日志',
  "only super users may change mirrors": '只有超级用户可以修改镜像',
  "only super users may act as replicas": '只有超级用户可以充当副本',
  "only super users may copy the user table": '只有超级用户可以复制用户表',
  "the name is too long": '名称过长',
  "parked poll": '挂起的长轮询',
  "no immediate response": '未立即应答',
  "{}user {} may have {} connections to this server ({})": '{}用户 {} 与此服务端最多建立 {} 个连接（{}）',
  "the {} has {} bytes, at most {}": '{} 有 {} 字节，最多 {} 字节',
  "The username is blank": '用户名为空',
  "The user is existed": '用户已存在',
  "The user is not exist": '用户不存在',
  "The subject is not exist.": '用户不存在。',
  "The super user can only be update by super user": '只有超级用户可以修改超级用户',
  "password can not be blank": '密码不能为空',
  "the brokers replicate with this account, so it cannot have limits": 'Broker 使用此账号进行复制，因此不能为它设置限额',
  "the action is {}, not one of {}": '操作 {} 无效，应为以下之一：{}',
  "the resource type is {}, not one of {}": '资源类型 {} 无效，应为以下之一：{}',
  "the source {} is neither an IP address nor a CIDR block": '来源 {} 既不是 IP 地址，也不是 CIDR 网段',
  "the resource {} is not of the form *, Type:name or Type:prefix*": '资源 {} 的格式应为 *、Type:name 或 Type:prefix*',
  "a policy entry has no actions": '策略条目没有操作',

  // What brokers say of topics, groups and messages
  "The topic[{}] is conflict with system topic.": '主题 {} 与系统主题冲突。',
  "topic: a system topic cannot be changed: {}": '不能修改系统主题：{}',
  "topic: too many topics: {}": '主题过多：{}',
  "group: too many groups: {}": '消费组过多：{}',
  "group: invalid configuration: {}": '配置无效：{}',
  "the broker would have {} topics, and maxTopicNum is {}": 'Broker 将有 {} 个主题，而 maxTopicNum 为 {}',
  "the broker would have {} queues, and maxQueueNum is {}": 'Broker 将有 {} 个队列，而 maxQueueNum 为 {}',
  "the broker would have {} groups, and maxGroupNum is {}": 'Broker 将有 {} 个消费组，而 maxGroupNum 为 {}',
  "attribute {} has {} bytes, at most {}": '属性 {} 有 {} 字节，最多 {} 字节',
  "attempt to delete a nonexistent key: {}": '要删除的属性 {} 不存在',
  "MIXED message type is not supported.": '不支持 MIXED 消息类型。',
  "{} is {}; want up to {} minutes, or -1": '{} 的值为 {}；应不超过 {} 分钟，或为 -1',
  "topic[{}] not exist": '主题 {} 不存在',
  "queue {} of topic {} does not exist, it has {}": '主题 {1} 没有队列 {0}，它只有 {2} 个队列',
  "Target offset {} not in consume queue range [{}-{}]": '目标位点 {} 不在队列范围 [{}-{}] 之内',
  "no dead letter of group {} is at log offset {}": '日志位点 {1} 处没有消费组 {0} 的死信',
  "group {} does not consume the dead letter's topic {}": '消费组 {} 不消费该死信的主题 {}',
  "{} is a light queue; purge its messages' topic, or delete it": '{} 是轻量队列；请清空其消息所在的主题，或删除它',
  "a slave cannot purge a topic; ask its master": '从节点不能清空主题；请在主节点上操作',
  "the broker or the topic {} is not readable": 'Broker 或主题 {} 不可读',
  "connectionBufferMaxBytes leaves no room for a search now": 'connectionBufferMaxBytes 目前没有余量用于搜索',
  "offset {} of queue {} cannot be read now": '目前无法读取队列 {1} 的位点 {0}',
  "the search for the tag took over {}; narrow its times": '按 Tag 搜索超过了 {}；请缩小时间范围',
  "can not find message by the offset, {}": '位点 {} 处没有消息',
  "the master role is moving": '主节点正在切换',
  "this broker is a slave; connect to the master": '此 Broker 是从节点；请连接主节点',
  "Sending message to topic[{}] is forbidden.": '禁止向主题 {} 发送消息。',
  "the broker[{}] sending message is forbidden": 'Broker {} 禁止发送消息',
  "the message has no body": '消息没有消息体',
  "Required message key is missing": '缺少必需的消息 Key',
  "the message is illegal, maybe msg body or properties length not matched. msg body length limit {}B, msg properties length limit 32KB. (the message body has {} bytes)": '消息体最多 {} 字节，属性最多 32 KB（此消息体有 {} 字节）',
  "the message is illegal, maybe msg body or properties length not matched. (store: properties of {} bytes, at most {})": '消息属性有 {} 字节，最多允许 {} 字节', // matched only
  "service not available now. It may be caused by one of the following reasons: the broker's disk is full, messages are put to the slave, message store has been shut down, etc.{}": '服务暂不可用，可能是磁盘已满、消息发往了从节点或存储已关闭。{}',
  "timer message illegal, the delay time should not be bigger than the max delay timerMaxDelaySec, or if set del msg, the delay time should be bigger than the current time{}": '定时消息无效：延时不能超过 timerMaxDelaySec，撤回时消息必须尚未到期{}',
  "timer message is under flow control, too many messages are due at the same time{}": '定时消息被限流：同时到期的消息过多{}',
  "accurate timer message is not enabled on this broker{}": '此 Broker 未启用定时消息{}',
  "in-sync replicas not enough{}": '同步副本不足{}',

  // What brokers say of mirrors
  "the name {} is not 1 to 64 letters, digits, dots, hyphens and underscores": '名称 {} 应由 1 到 64 个字母、数字、点、短横线或下划线组成',
  "{} is not the name of a topic, with * for any text": '{} 不是主题名称（可用 * 表示任意文本）',
  "the rate is {}; want 1 to {} messages a second, or 0 for no limit": '速率为 {}；应为每秒 1 到 {} 条，或用 0 表示不限',
  "the source needs both an access key and a secret key, or neither": '源集群的用户名和密码必须同时填写或同时留空',
  "the source's authority is no certificate in PEM": '源集群的 CA 不是 PEM 格式的证书',
  "the source's credentials cannot be decrypted here; give them again with mirror resume": '此处无法解密源集群的凭据；请用 mirror resume 重新提供',
  "{}; a source that demands TLS needs --source-tls or --source-ca, and perhaps --source-cert": '{}；要求 TLS 的源集群需要 --source-tls 或 --source-ca，可能还需要 --source-cert',
  "a right is missing: {}; a mirror lists topics, groups and offsets, unless --topics and --groups name them": '缺少权限：{}；除非用 --topics 和 --groups 指定，镜像需要列出主题、消费组和位点',
  "mirror {} exists with other settings, or is promoted": '镜像 {} 已存在且设置不同，或已切换写入',
  "a broker has at most {} mirrors": '每个 Broker 最多有 {} 个镜像',
  "it exists here with another queue.type or cleanup.policy": '它在此处已存在，且 queue.type 或 cleanup.policy 不同',
  "the topic was deleted here": '此处的主题已被删除',
  "the mirror was promoted without it": '镜像切换写入时未包含它',
  "something else has written to the queue here: it ends at {}, and the copy at {}": '此处的队列有其他写入：它止于 {}，而副本止于 {}',
  "this broker is not a master, or has not taken over yet": '此 Broker 不是主节点，或尚未完成接管',
  "topic {} is being promoted, and would take sends nowhere": '主题 {} 正在切换写入，这会使两边都不可写',
  "the promotion of topic {} is not finished": '主题 {} 的写入切换尚未完成',
  "topic {} is read-only until the mirror {} is promoted": '镜像 {1} 切换写入之前，主题 {0} 是只读的',
  "consumer offsets wait until the source's popped messages are read": '读取完源集群的 POP 消息后才会同步消费位点',
};
